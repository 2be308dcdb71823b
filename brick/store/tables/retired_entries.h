#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"

namespace voldfs::store {

// Decides when a replica unlinks the entries that removed directories have in `.voldfs/index`.
//
// After a power cut, the replicas compare all entries of each directory that has changed recently before they serve
// clients. A bucket of the index has 1/256 of the brick's directories, so a few scattered unlinks would have much of
// the index compared. An entry is therefore only retired at first, which leaves its bucket unchanged, and the retired
// entries of a bucket are unlinked together.
//
// This class only keeps the ids in memory, and Directories changes the disk. Any thread may call any method.
class RetiredEntries {
 public:
  static constexpr size_t kBuckets = 256;
  // A bucket's retired entries are unlinked as soon as there are this many.
  static constexpr size_t kBatch = 32;
  // The greatest number of inodes that the retired entries in this list can occupy.
  static constexpr size_t kInodesMax = kBuckets * kBatch;

  // Returns true if the id belongs to the bucket whose batch was filled last. Its entry can be unlinked at once. The
  // directories of a tree mostly share a bucket, so the removal of a tree retires only a small part of its entries.
  bool is_in_busy_bucket(const Id& id) const;
  // Notes a retired entry. If that fills the bucket's batch, it returns the batch, which the caller has to unlink.
  std::vector<Id> add(const Id& id);
  // Returns the bucket's retired entries, which the caller has to unlink.
  std::vector<Id> take(uint8_t bucket);

 private:
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::array<std::vector<Id>, kBuckets> buckets_ GUARDED_BY(mutex_);
  std::optional<uint8_t> busy_bucket_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::store
