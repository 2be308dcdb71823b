#pragma once

#include <array>
#include <functional>
#include <mutex>

#include "brick/base/result.h"
#include "brick/store/disk/handles/id_folder.h"

namespace voldfs::store {

// The ids that must not come back, for a day: of removed directories and of refused transactions. `.voldfs/tombs`
// (disk-format.md). Any thread; its locks are leaves.
class Tombstones {
 public:
  // `dot`: a descriptor of `.voldfs`. Converts to false if the folder cannot be opened.
  explicit Tombstones(int dot) : folder_(dot, "tombs") {}
  explicit operator bool() const { return static_cast<bool>(folder_); }
  int fd() const { return folder_.fd(); }

  // Fails with `status` if the id has a tombstone, and with the disk's error if that cannot be told.
  Result<void> refuse(const Id& id, int status) const;
  // Why a directory is not here: kDirRemoved, kDirAbsent, or the disk's error.
  Error absence_of(const Id& directory) const;
  Result<void> make(const Id& id);  // no error if it is there

  // Call before a removal leaves a tombstone. `txn`: the transaction that may take it back; none: it is final. Only the
  // latest removals are remembered.
  void note_removal(const Id& id, const Id& txn);
  Id removal_of(const Id& id) const;  // none: final, or not remembered
  // Takes back the tombstone of a removal that was given up; `txn` none: of any. kDirRemoved: the call comes too late,
  // after another or a final removal.
  Result<void> take_back(const Id& id, const Id& txn);

  // Removes those older than 24 hours from the next one of 256 buckets. Called 256 times an hour, by one thread.
  // Calls `before_removal` with the id of each, and returns the bucket.
  uint8_t sweep(const std::function<void(const Id&)>& before_removal);

 private:
  struct Removal {
    Id directory, txn;
  };
  size_t removal_slot(const Id& id) const { return IdHash{}(id) % removals_.size(); }

  const IdFolder folder_;
  std::mutex file_mutex_;
  unique_fd file_;                              // guarded by file_mutex_; the next tombstones are links of it
  uint8_t next_swept_ = Id::random().bytes[0];  // any, for a brick that is started anew all the time
  mutable std::mutex removals_mutex_;
  std::array<Removal, 1024> removals_{};  // by id, the last one of each slot; guarded by removals_mutex_
};

}  // namespace voldfs::store
