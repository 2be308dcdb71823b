#pragma once

#include <deque>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/wire/types.h"

namespace voldfs::store::past {
struct Past;
}

namespace voldfs::server {

// Chooses the ids of new files on a brick with snapshots (docs/design/snapshots.md, "Ids"). Any thread.
class FileIds {
 public:
  explicit FileIds(const store::past::Past& past);

  // Returns an id that one creation may propose, and will get.
  Id reserve(const Id& proposed);
  // Returns the new file's id. EBUSY: a reserved one has been used or forgotten.
  Result<Id> take(const Id& proposed);
  // The creation has failed, and may be repeated.
  void give_back(const Id& taken);

  // ENOSPC: the transaction would make a stub with an id that the file's brick may replace.
  Result<void> check_placement(const wire::TxnRecord& txn) const;

 private:
  bool is_choosing() const;
  void remember(const Id& reserved);

  const store::past::Past& past_;
  const bool began_with_snapshots_;
  Mutex<LockLevel::kLeaf> mutex_;
  std::deque<Id> reserved_ GUARDED_BY(mutex_);  // the oldest first
};

}  // namespace voldfs::server
