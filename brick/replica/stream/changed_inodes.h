#pragma once

#include <xxhash.h>

#include <algorithm>
#include <cmath>
#include <vector>

#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// Estimates in fixed memory how many different inodes have changed after an index of the stream, by linear counting
// (Whang, Vander-Zanden and Taylor, 1990). Not for several threads at once.
class ChangedInodes {
 public:
  void note(const InodeKey& inode, uint64_t index) { last_[bucket_of(inode)] = index; }
  bool may_have_changed_after(const InodeKey& inode, uint64_t index) const { return last_[bucket_of(inode)] > index; }
  // UINT64_MAX: too many to tell, which begins at about 150,000.
  uint64_t count_after(uint64_t index) const {
    const auto unchanged = std::ranges::count_if(last_, [index](uint64_t last) { return last <= index; });
    return unchanged == 0
               ? UINT64_MAX
               : static_cast<uint64_t>(std::lround(kBuckets * std::log(kBuckets / static_cast<double>(unchanged))));
  }

 private:
  static constexpr unsigned kBuckets = 1U << 14U;
  static size_t bucket_of(const InodeKey& inode) { return XXH3_64bits(&inode, sizeof inode) % kBuckets; }

  std::vector<uint64_t> last_ = std::vector<uint64_t>(kBuckets);
};

}  // namespace voldfs::replica
