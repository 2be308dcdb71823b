#include "dht/files/open_ahead.h"

#include <chrono>
#include <utility>

#include "dht/cache/speculation.h"
#include "dht/names/name_ops.h"

namespace voldfs::dht {
namespace {

// This wait heeds no signal; that for the opener's own request does.
constexpr std::chrono::milliseconds kOpenAheadPatience{200};

}  // namespace

size_t OpenAhead::size() const {
  const MutexLock lock(mutex_);
  return opens_.size() + queued_;
}

void OpenAhead::opened(const Node& node, uint32_t flags, const Caller& caller) {
  const Node::Name name = node.name();
  if (!name.parent) return;
  Caller opener;
  opener.uid = caller.uid, opener.gid = caller.gid, opener.takes_descriptor = caller.takes_descriptor;
  opener.only_if_up = opener.fails_if_held = true;
  for (std::string& next : scans_.opened(name.parent->id(), name.name)) {
    if (size() >= kOpensMax) return;
    ++queued_;
    const SubvolumeId authority = ns_.topology.hashed(name.parent, next);
    pool_.run_in_lane(authority, [this, dir = name.parent, next = std::move(next), flags, opener] {
      fetch(dir, next, flags, opener);
      --queued_;
    });
  }
}

// The application meets any error by its own request.
void OpenAhead::fetch(const NodePtr& dir, const std::string& name, uint32_t flags, const Caller& opener) {
  const SpeculationScope speculation;
  const auto found = lookup(ns_, dir, name, opener, nullptr);
  if (!found || !found->node->is_file() || found->lost || found->node->state().is_open()) return;
  const NodePtr& node = found->node;
  {
    const MutexLock lock(mutex_);
    if (!opens_.try_emplace(node->id(), Open{node, flags, opener, boottime_ms()}).second) return;
    schedule_sweep();
  }
  const Location at = node->location();
  auto reply =
      ns_.rpc.call(at.brick, wire::Request(wire::Op::kOpen, wire::OpenBody{{node->id(), at.handle}, flags, 0}), opener);
  // An open makes the mount forget the attributes, and the application may ask for them before its own open.
  if (const auto entry = reply ? reply->body<wire::EntryBody>() : fail(reply.error()))
    if (const Grant grant = attr_grant_of(*reply, entry->attr); grant.may_be_kept)
      node->state().note_attr({entry->attr, grant});
  {
    const MutexLock lock(mutex_);
    Open& open = opens_.at(node->id());  // only one that is answered is taken out
    open.is_answered = true;
    if (reply) open.reply = std::move(*reply);
  }
  answered_.notify_all();
}

std::optional<wire::Reply> OpenAhead::take(const NodePtr& node, uint32_t flags, const Caller& caller) {
  MutexLock lock(mutex_);
  const auto is_at_rest = [&]() REQUIRES(mutex_) {
    const auto found = opens_.find(node->id());
    return found == opens_.end() || found->second.is_answered;
  };
  if (!answered_.wait_for(lock, kOpenAheadPatience, is_at_rest)) return std::nullopt;
  auto taken = opens_.extract(node->id());
  lock.unlock();
  if (taken.empty()) return std::nullopt;
  Open& open = taken.mapped();
  if (!open.reply) return std::nullopt;

  const auto entry = open.reply->body<wire::EntryBody>();
  const Grant grant = entry ? attr_grant_of(*open.reply, entry->attr) : Grant{};
  const bool is_alike = open.flags == (flags | wire::kOpenWithContent) && open.opener.uid == caller.uid &&
                        open.opener.gid == caller.gid && (caller.takes_descriptor || !open.reply->descriptor);
  if (is_alike && !node->knows_newer({&grant, 1}) &&
      Grants::Delivery(ns_.coherence.grants()).seconds(node->id(), {&grant, 1}) > 0)
    return std::move(open.reply);
  ns_.releases.abandon(std::move(*open.reply));
  return std::nullopt;
}

void OpenAhead::release_begun_before(int64_t time_ms) {
  std::vector<Open> unused;
  {
    const MutexLock lock(mutex_);
    for (auto at = opens_.begin(); at != opens_.end();) {
      const auto each = at++;
      if (each->second.is_answered && each->second.begun_ms < time_ms)
        unused.push_back(std::move(opens_.extract(each).mapped()));
    }
  }
  for (Open& open : unused)
    if (open.reply) ns_.releases.abandon(std::move(*open.reply));
}

void OpenAhead::release_all() { release_begun_before(INT64_MAX); }

void OpenAhead::schedule_sweep() {
  if (std::exchange(is_sweeping_, true)) return timer_.see_to_thread();
  timer_.run(std::chrono::milliseconds(kUnusedMs), [this] {
    release_begun_before(boottime_ms() - kUnusedMs);
    const MutexLock lock(mutex_);
    is_sweeping_ = false;
    if (!opens_.empty()) schedule_sweep();
  });
}

void OpenAhead::stop() {
  pool_.stop();
  timer_.stop();
}

}  // namespace voldfs::dht
