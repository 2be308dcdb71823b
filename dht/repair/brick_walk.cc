#include "dht/repair/brick_walk.h"

#include <spdlog/spdlog.h>

#include <utility>

#include "brick/base/clock.h"
#include "dht/names/object_path.h"
#include "dht/util/by_id.h"

namespace voldfs::dht {
namespace {

constexpr int64_t kWalkStepUs = 100'000;
constexpr uint32_t kWalkPageBytes = 32U << 10;  // a few hundred names, each of which may cost the brick a seek

// A directory that is damaged keeps nobody from all others.
bool passes_over(const Error& error, uint16_t ordinal, const Id& dir) {
  if (is_unreadable(error))
    spdlog::warn("directory_unreadable brick={} dir={} error={}", ordinal, dir.hex(), error.code);
  return is_unreadable(error);
}

}  // namespace

BrickWalk::BrickWalk(const Namespace& ns, uint16_t ordinal, const Caller& caller, const Id& after, Visitor visitor)
    : ns_(ns),
      ordinal_(ordinal),
      caller_(caller),
      visitor_(std::move(visitor)),
      ids_(ns.rpc, ordinal, caller, by_id(after)),
      position_(after) {}

Result<void> BrickWalk::step() {
  for (const int64_t end_us = monotonic_us() + kWalkStepUs; !is_done_ && monotonic_us() < end_us;) {
    if (caller_.interrupted != nullptr && *caller_.interrupted) return fail(EINTR);
    if (auto done = entries_ ? next_entry(*entries_) : next_directory(); !done) return done;
  }
  return {};
}

Result<void> BrickWalk::next_directory() {
  if (ids_used_ == ids_.page().size()) {
    ids_used_ = 0;
    is_done_ = !ids_.next();
    return ids_.status();
  }
  const Id id = ids_.page()[ids_used_++];
  const auto visited = !visitor_.wants || visitor_.wants(id) ? visit_directory(id) : Result<void>();
  if (visited && !entries_) position_ = id;
  return visited;
}

Result<void> BrickWalk::visit_directory(const Id& id) {
  const auto reply = ns_.rpc.call(ordinal_, wire::Request(wire::Op::kDirGet, wire::DirBody{by_id(id)}), caller_);
  if (!reply && (is_gone(reply.error()) || passes_over(reply.error(), ordinal_, id))) return {};
  const auto copy = reply ? reply->body<wire::EntryBody>() : fail(reply.error());
  if (!copy) return fail(copy.error());
  if (copy->dir.home == 0) return {};
  dir_ = ns_.nodes.get(id, wire::ObjectType::kDirectory);
  dir_->update_record(copy->dir);
  dir_->set_location({dir_->record().home, {}});
  if (visitor_.directory)
    if (auto visited = visitor_.directory(dir_, *copy); !visited) return visited;
  if (visitor_.entry) entries_.emplace(ns_.rpc, ordinal_, caller_, by_id(id), 0, kWalkPageBytes);
  entries_used_ = 0;
  return {};
}

Result<void> BrickWalk::next_entry(Pager<DirentView>& entries) {
  if (entries_used_ < entries.page().size()) return visitor_.entry(dir_, entries.page()[entries_used_++]);
  entries_used_ = 0;
  if (entries.next()) return {};
  const auto listed = entries.status();
  if (!listed && !passes_over(listed.error(), ordinal_, dir_->id())) return listed;
  position_ = dir_->id();
  entries_.reset();
  return {};
}

double share_before(const Id& position) {
  constexpr double kByteValues = 256;
  return (position.bytes[0] + (position.bytes[1] + position.bytes[2] / kByteValues) / kByteValues) / kByteValues;
}

}  // namespace voldfs::dht
