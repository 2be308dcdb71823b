#pragma once

#include <xxhash.h>

#include <algorithm>
#include <cmath>
#include <vector>

#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// Estimates how many different inodes have changed after a given index of the replication stream (the numbered sequence
// of the primary's changes). The primary's Sequencer calls note() for every change, and the status uses the estimate to
// show how much a replica that is out of sync has missed.
//
// An exact set could grow without bound, so the class uses linear counting (Whang, Vander-Zanden and Taylor, 1990).
// Inodes are hashed into a fixed number of buckets, each bucket stores the index of its last change, and the estimate
// follows from the share of unchanged buckets. The class is not thread-safe.
class ChangedInodes {
 public:
  // Records that the stream's record `index` changes `inode`. Indexes must not decrease from call to call.
  void note(const InodeKey& inode, uint64_t index) { last_[bucket_of(inode)] = index; }

  // Returns false if the inode has certainly not changed after `index`. A hash collision can cause a false positive.
  bool may_have_changed_after(const InodeKey& inode, uint64_t index) const { return last_[bucket_of(inode)] > index; }

  // Returns the estimate, or UINT64_MAX if every bucket has changed, which happens at about 150,000 inodes.
  uint64_t count_after(uint64_t index) const {
    const auto unchanged = std::ranges::count_if(last_, [index](uint64_t last) { return last <= index; });
    return unchanged == 0
               ? UINT64_MAX
               : static_cast<uint64_t>(std::lround(kBuckets * std::log(kBuckets / static_cast<double>(unchanged))));
  }

 private:
  static constexpr unsigned kBuckets = 1U << 14U;
  static size_t bucket_of(const InodeKey& inode) { return XXH3_64bits(&inode, sizeof inode) % kBuckets; }

  std::vector<uint64_t> last_ = std::vector<uint64_t>(kBuckets);  // The last index for each bucket.
};

}  // namespace voldfs::replica
