#include "brick/server/state/file_ids.h"

#include "brick/store/past/past.h"

namespace voldfs::server {
namespace {

constexpr size_t kReservedIdsMax = 1024;
// A reserved id has this value in the version field of its UUID. No mount chooses that version.
constexpr uint8_t kReservedVersion = 9;

bool is_reserved(const Id& id) { return id.bytes[6] >> 4 == kReservedVersion; }

Id random_in_bucket_of(const Id& proposed) {
  Id id = Id::random();
  id.bytes[0] = proposed.bytes[0];
  return id;
}

}  // namespace

FileIds::FileIds(const store::past::Past& past) : past_(past), began_with_snapshots_(past.directory->has_snapshots()) {}

// The bricks do not learn at the same time that snapshots are enabled, but all of them check placements by the time the
// first layer exists. A brick that is added later has no layer, but starts with snapshots enabled.
bool FileIds::is_choosing() const {
  const auto set = past_.layers.current();
  return began_with_snapshots_ || !set->all.empty() || set->list.next > 1;
}

void FileIds::remember(const Id& reserved) {
  const MutexLock lock(mutex_);
  if (reserved_.size() == kReservedIdsMax) reserved_.pop_front();
  reserved_.push_back(reserved);
}

Id FileIds::reserve(const Id& proposed) {
  Id id = random_in_bucket_of(proposed);
  id.bytes[6] = static_cast<uint8_t>(kReservedVersion << 4 | (id.bytes[6] & 0x0f));
  remember(id);
  return id;
}

Result<Id> FileIds::take(const Id& proposed) {
  if (!past_.directory->has_snapshots()) return proposed;
  if (!is_reserved(proposed)) return is_choosing() ? random_in_bucket_of(proposed) : proposed;
  const MutexLock lock(mutex_);
  if (std::erase(reserved_, proposed) == 0) return fail(EBUSY);
  return proposed;
}

void FileIds::give_back(const Id& taken) {
  if (past_.directory->has_snapshots() && is_reserved(taken)) remember(taken);
}

Result<void> FileIds::check_placement(const wire::TxnRecord& txn) const {
  const bool may_be_replaced = past_.directory->has_snapshots() && !is_reserved(txn.object.object);
  return txn.kind == wire::TxnKind::kPlace && may_be_replaced ? fail(ENOSPC) : Result<void>();
}

}  // namespace voldfs::server
