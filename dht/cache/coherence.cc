#include "dht/cache/coherence.h"

#include <fcntl.h>

#include <chrono>
#include <cstring>
#include <optional>
#include <stdexcept>
#include <thread>
#include <utility>

#include "brick/wire/file_state.h"

namespace voldfs::dht {

namespace {

// An idle mount does not know that a directory has flipped.
bool may_be_authority(const Topology& topology, const NodePtr& dir, std::string_view name, SubvolumeId ordinal) {
  const auto map = topology.map();
  return topology.hashed(dir, name) == ordinal || (map->task && dir->record().epoch < map->newest_layout().epoch());
}

}  // namespace

namespace {

using Origin = Change::Origin;

bool is_answered(const wire::Reply& reply) { return reply.header.magic == wire::kReplyMagic; }

// The attributes of the file that the request has changed, if the reply carries them under a grant.
std::optional<wire::Attr> file_after(const wire::Reply& reply) {
  wire::Attr attr{};
  if (!(reply.header.flags & wire::kReplyFlagAttributes) || reply.data.size() != sizeof attr) return std::nullopt;
  std::memcpy(&attr, reply.data.data(), sizeof attr);
  return attr_grant_of(reply, attr).may_be_kept ? std::optional(attr) : std::nullopt;
}

// Grants knows a file's write grant by an id of its own, because its recall leaves the cached pages valid.
Id id_of_write_grant(Id file) {
  file.bytes.front() ^= 1;
  return file;
}

}  // namespace

// Sends the acknowledgement when the publisher and each cache that has deferred it are done.
class Coherence::PendingRecall final : public RecallReply, public std::enable_shared_from_this<PendingRecall> {
 public:
  PendingRecall(const Id& object, client::Acknowledge acknowledge)
      : object_(object), acknowledge_(std::move(acknowledge)) {}

  std::function<void()> defer() override {
    ++open_;
    return [self = shared_from_this()] {
      if (--self->open_ == 0) self->acknowledge_(self->keeps_names_ ? self->object_ : Id{});
    };
  }
  void keep_names() override { keeps_names_ = true; }

 private:
  const Id object_;
  const client::Acknowledge acknowledge_;
  std::atomic<int> open_ = 0;
  std::atomic<bool> keeps_names_ = false;
};

void Coherence::listen(CacheListener& listener) {
  for (std::atomic<CacheListener*>& slot : listeners_)
    if (CacheListener* free = nullptr; slot.compare_exchange_strong(free, &listener)) return;
  throw std::length_error("more caches than Coherence::kListenersMax");
}

Result<void> Coherence::publish(const Change& change) {
  Result<void> result;
  for (const std::atomic<CacheListener*>& slot : listeners_) {
    CacheListener* const listener = slot.load(std::memory_order_acquire);
    if (!listener) break;
    if (const auto heeded = listener->changed(change); !heeded) result = heeded;
  }
  return result;
}

void Coherence::subscribe(SubvolumeId ordinal, client::Notifications& notifications) {
  notifications.recall = [this, ordinal](const wire::RecallBody& recall, std::string_view name,
                                         client::Acknowledge acknowledge) {
    recalled(ordinal, recall, name, std::move(acknowledge));
  };
  notifications.connected = [this](SubvolumeId brick, bool recalls_names) { grants_.connected(brick, recalls_names); };
  notifications.lease_renewed = [this](SubvolumeId brick, int64_t until_ms) { grants_.lease_renewed(brick, until_ms); };
  notifications.drop_cached = [this](SubvolumeId brick) {
    grants_.dropped(brick);
    grants_.note_data_loss();
    // The next control connection says that nothing is cached, so what a cache has failed to drop must run out first.
    if (!publish_loss(brick)) std::this_thread::sleep_for(std::chrono::milliseconds(grants_.term_ms(brick)));
  };
}

Result<void> Coherence::publish_loss(SubvolumeId ordinal) {
  const NodePtr all;
  return publish({.origin = Origin::kRecall,
                  .node = all,
                  .what = Change::kAttributes | Change::kGrant | Change::kRights,
                  .when = {.brick = ordinal}});
}

// The order matters: no older reply reaches a cache any more, then the caches drop what they have, then the
// acknowledgement leaves.
void Coherence::recalled(SubvolumeId ordinal, const wire::RecallBody& recall, std::string_view name,
                         client::Acknowledge acknowledge) {
  const bool is_of_writes = recall.what & wire::kRecallWrites;
  grants_.recalled(ordinal, is_of_writes ? id_of_write_grant(recall.object) : recall.object, recall.object_sequence);
  const auto pending = std::make_shared<PendingRecall>(recall.object, std::move(acknowledge));
  std::function<void()> done = pending->defer();
  Result<void> heeded;
  if (recall.object.is_none()) {
    heeded = publish_loss(ordinal);
  } else if (const NodePtr node = nodes_.find(recall.object)) {
    uint32_t what = is_of_writes ? Change::kWriteGrant : Change::kAttributes | Change::kGrant;
    if (recall.what & wire::kRecallEntries) what |= Change::kRights;
    if (recall.what & wire::kRecallOwner) what |= Change::kOwner;
    // Other bricks have files under the same name, but only the authority decides what it leads to.
    if ((recall.what & wire::kRecallEntry) && node->is_directory() && may_be_authority(topology_, node, name, ordinal))
      what |= Change::kName;
    heeded = publish({.origin = Origin::kRecall, .node = node, .what = what, .name = name, .reply = pending.get()});
  }
  if (heeded) done();
  else late_acknowledgements_.run(std::chrono::milliseconds(grants_.term_ms(ordinal)), std::move(done));
}

// A request that was sent before its brick restarted was carried out after the restart. The exception is a replayed
// reply, and then all older grants are void anyway.
Grant Coherence::age_of_change(const wire::Reply& reply) const {
  Grant when = age_of(reply);
  if (!(reply.header.flags & wire::kReplyFlagReplayed)) when.generation = grants_.ask(when.brick).generation;
  return when;
}

void Coherence::replied(const wire::Reply& reply, uint32_t thread) {
  if (!is_answered(reply)) return;
  // A replayed reply does not say which directories have changed.
  if (reply.header.flags & wire::kReplyFlagReplayed) grants_.dropped(reply.asked_brick);
  if (!(reply.header.flags & wire::kReplyFlagDirectories)) return;
  const Grant grant = age_of(reply);
  // If the brick has restarted meanwhile, what has been read since then may be from before the change.
  const bool is_late = grants_.ask(grant.brick).generation != grant.generation;
  const auto changed = wire::parse_array<wire::DirAfter>(reply.data);
  if (!changed) return;
  for (const wire::DirAfter& after : *changed) {
    const NodePtr node = nodes_.find(after.id);
    if (!node || !node->is_directory()) continue;
    node->directory().changes.note_at(reply.asked_brick);
    const bool is_current = !is_late && after.attr.mode != 0;
    announce({.node = node,
              .what = Change::kAttributes,
              .when = is_current ? grant : age_of_change(reply),
              .visibility = wire::Visibility::kImplied,
              .thread = thread,
              .after = is_current ? &after : nullptr});
  }
}

// A request whose reply is lost needs no event: it is given up only when all of the brick's grants are void
// (brick/client/pending_call.cc).
void Coherence::exchanged(const wire::Request& request, const wire::Reply& reply, uint32_t thread) {
  if (!is_answered(reply)) return;
  for (const wire::Effect& effect : wire::effects_of(wire::Exchange::of(request, reply))) {
    if (effect.kind == wire::Effect::Kind::kEntries || effect.kind == wire::Effect::Kind::kPending) continue;
    const NodePtr node = nodes_.find(effect.object);
    if (!node || node->is_directory()) continue;  // replied() has covered the directories
    const Grant when = age_of_change(reply);
    // The reply's grant is void if the brick's grants have been dropped since the request was sent.
    const auto after = when.generation == reply.asked_generation ? file_after(reply) : std::nullopt;
    announce({.node = node,
              .what = Change::kAttributes,
              .when = when,
              .visibility = effect.visibility,
              .thread = thread,
              .file_after = after ? &*after : nullptr});
  }
}

void Coherence::will_make(const NodePtr& dir, std::string_view name) {
  dir->directory().names.will_have(name);
  name_changed(dir, name);
}

void Coherence::name_changed(const NodePtr& dir, std::string_view name) {
  announce({.node = dir, .what = Change::kName, .name = name});
}

void Coherence::side_effect(const NodePtr& node) { announce({.node = node, .what = Change::kAttributes}); }

void Coherence::directory_moved(const NodePtr& dir) { announce({.node = dir, .what = Change::kMoved}); }

void Coherence::xattr_changed(const NodePtr& node, std::string_view name, const wire::Reply* reply) {
  constexpr Grant kAfterAllReplies{UINT64_MAX, UINT32_MAX, 0, false};
  announce(
      {.node = node, .what = Change::kXattr, .name = name, .when = reply ? age_of_change(*reply) : kAfterAllReplies});
}

// A store through a writable mapping sends no request, so the file's attributes may not be cached. The brick grants
// none from now on, and this mount gives up the earlier ones by itself.
void Coherence::handed_out(const wire::Reply& reply, const Id& file, uint32_t flags) {
  if ((flags & O_ACCMODE) != O_RDWR) return;
  grants_.recalled(reply.asked_brick, file, reply.header.object_sequence);
  if (const NodePtr node = nodes_.find(file)) announce({.node = node, .what = Change::kAttributes | Change::kGrant});
}

void Coherence::writes_lost(const NodePtr& file, SubvolumeId ordinal) {
  grants_.dropped(ordinal);
  announce({.origin = Origin::kRecall, .node = file, .what = Change::kAttributes | Change::kGrant | Change::kRights});
}

bool Coherence::may_gather(const Id& file, const Grant& grant) const {
  return Grants::Delivery(grants_).seconds(id_of_write_grant(file), {&grant, 1}) > 0;
}

void Coherence::observed(SubvolumeId authority, uint64_t sequence, const Id& dir, std::string_view name,
                         const Id& object) {
  if (sequence != 0) grants_.recalled(authority, dir, sequence);
  else grants_.dropped(authority);
  if (const NodePtr node = nodes_.find(dir))
    announce({.origin = Origin::kObserved, .node = node, .what = Change::kName, .name = name, .leads_to = object});
}

}  // namespace voldfs::dht
