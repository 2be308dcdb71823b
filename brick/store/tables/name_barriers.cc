#include "brick/store/tables/name_barriers.h"

#include "brick/base/clock.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/wire/steps.h"

namespace voldfs::store {

NameKey::NameKey(const Id& dir_id, std::string_view name) : dir(dir_id), hash(wire::name_hold_id(dir_id, name)) {}

NameBarriers::NameBarriers(const BrickDirectory& brick, int folder, bool is_synced)
    : brick_(brick), own_(brick.identity().brick), journal_(folder, is_synced || brick.is_only_brick()) {}

void NameBarriers::note(Change change, const Id& id) {
  if (!brick_.is_only_brick()) journal_.note(key_of(change, id));
}

void NameBarriers::file_placed(const Id& file) { note(Change::kPlaced, file); }

void NameBarriers::file_left(const NameKey& name, const Id& to_dir) {
  note(Change::kLeft, name.hash);
  if (to_dir != name.dir) note(Change::kEmptied, name.dir);
}

// A new link and the removal of the old one are a rename.
void NameBarriers::file_unlinked(const NameKey& name, const Id& file, uint32_t links) {
  if (links > 1 && journal_.is_pending(key_of(Change::kPlaced, file))) file_left(name, {});
}

void NameBarriers::stub_left(const NameKey& name, const wire::Link& stub) {
  if (stub.brick == own_) return note(Change::kLeft, name.hash);
  const int64_t now_ms = boottime_ms();
  const MutexLock lock(mutex_);
  expire(now_ms);
  departures_[name.hash] = {stub.brick, stub.object, now_ms};
  by_age_.emplace_back(name.hash, now_ms);
}

void NameBarriers::stub_made(const NameKey& name) { note(Change::kStubMade, name.hash); }

void NameBarriers::name_removed(const NameKey& name) { note(Change::kRemoved, name.hash); }

void NameBarriers::vacated(const wire::VacatedBody& body) {
  const MutexLock lock(mutex_);
  const auto found = departures_.find(body.name);
  if (found != departures_.end() && found->second.file == body.file) departures_.erase(found);
}

void NameBarriers::expire(int64_t now_ms) {
  for (; !by_age_.empty(); by_age_.pop_front()) {
    const auto& [name, at_ms] = by_age_.front();
    if (now_ms - at_ms < kDepartureMs && by_age_.size() < kDeparturesMax) return;
    const auto found = departures_.find(name);
    if (found != departures_.end() && found->second.at_ms == at_ms) departures_.erase(found);
  }
}

// Two objects of one brick need nothing, because its journal keeps their order.
Result<void> NameBarriers::before_reuse(const NameKey& name, const Id& brick, wire::EntryBody& met) {
  {
    const MutexLock lock(mutex_);
    expire(boottime_ms());
    if (const auto last = departures_.find(name.hash); last != departures_.end() && last->second.brick != brick) {
      met = {};
      met.kind = wire::EntryKind::kStub;
      met.object.id = last->second.file;
      met.link.brick = last->second.brick;
      met.link.txn = name.hash;
      return fail(wire::kUnsynced);
    }
  }
  return brick == own_ ? Result<void>() : journal_.sync_if_pending(key_of(Change::kLeft, name.hash));
}

// A replaced file comes back only to a name that its authority still has.
Result<void> NameBarriers::before_replace(const NameKey& name, const wire::EntryBody& entry) {
  if (entry.kind == wire::EntryKind::kStub) return journal_.sync_if_pending(key_of(Change::kStubMade, name.hash));
  return entry.attr.nlink > 1 ? sync(entry.object.id) : Result<void>();
}

// Nothing depends on the new directory as long as it is on this brick alone.
void NameBarriers::directory_made(const NameKey& name) {
  if (journal_.is_pending(key_of(Change::kLeft, name.hash)) || journal_.is_pending(key_of(Change::kRemoved, name.hash)))
    note(Change::kReusedByMkdir, {});
}

Result<void> NameBarriers::before_export() { return journal_.sync_if_pending(key_of(Change::kReusedByMkdir, {})); }

Result<void> NameBarriers::after_rmdir(const Id& dir) {
  return journal_.sync_if_pending(key_of(Change::kEmptied, dir));
}

Result<void> NameBarriers::sync(const Id& file) {
  if (brick_.is_only_brick()) return {};
  return file.is_none() ? journal_.sync() : journal_.sync_if_pending(key_of(Change::kPlaced, file));
}

}  // namespace voldfs::store
