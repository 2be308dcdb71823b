#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/config/snapshot_list.h"
#include "brick/base/mutex.h"
#include "brick/wire/snapshot.h"

namespace voldfs::server {

// Remembers when clients have last used each snapshot, so that the schedule can spare it. Nothing is stored on the
// disk. Any thread.
class SnapshotUses {
 public:
  // Notes the query if it reads data or lists a directory, or if it says that the snapshot is in use. Lookups do not
  // count, because a listing of `.snaps` makes them in every snapshot.
  void note(const wire::SnapshotReadBody& query, const SnapshotList& list);
  // The snapshot counts as used for a day, because a restore that is interrupted needs it again.
  void note_restore(uint32_t snapshot, const SnapshotList& list);
  // A snapshot that is older than this object counts as used when the object was made. Its users may not have
  // reconnected yet.
  std::vector<wire::SnapshotUse> last_uses(const SnapshotList& list) const;

 private:
  void note_use(uint32_t snapshot, int64_t until_ms, const SnapshotList& list);

  const int64_t started_ms_ = boottime_ms();
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::map<uint32_t, int64_t> used_ms_ GUARDED_BY(mutex_);  // by the number of a listed snapshot
};

}  // namespace voldfs::server
