#pragma once

#include <deque>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/wire/types.h"

namespace voldfs::store::past {
struct Past;
}

namespace voldfs::server {

// Chooses the ids of new files on a brick with snapshots (docs/design/snapshots.md, "Ids").
//
// Snapshot records are stored by id, so a new file with the id of an old one would corrupt the old file's history. The
// brick therefore replaces the id that a client proposes. A client that must know the id in advance reserves one first.
// Any thread may use the class.
class FileIds {
 public:
  explicit FileIds(const store::past::Past& past);

  // Returns a new id, which take() will accept unchanged for one creation.
  Id reserve(const Id& proposed);
  // Returns the id to use for a new file. Fails with EBUSY if `proposed` is a reserved id that has already been used or
  // has been forgotten.
  Result<Id> take(const Id& proposed);
  // Makes a reserved id available again after the creation has failed, so that the client can retry.
  void give_back(const Id& taken);

  // Fails with ENOSPC if the transaction would create a stub with an id that the file's brick may replace.
  Result<void> check_placement(const wire::TxnRecord& txn) const;

 private:
  bool is_choosing() const;
  void remember(const Id& reserved);

  const store::past::Past& past_;
  const bool began_with_snapshots_;
  Mutex<LockLevel::kLeaf> mutex_;
  std::deque<Id> reserved_ GUARDED_BY(mutex_);  // The oldest comes first.
};

}  // namespace voldfs::server
