#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "brick/base/range_set.h"
#include "brick/replica/log/limits.h"
#include "brick/replica/log/region.h"

namespace voldfs::replica {

// The names and bytes that the primary's log has exact records of. Their loss in a heal is the work of an update.
// When it is full, further records explain nothing. One thread.
class LoggedChanges {
 public:
  explicit LoggedChanges(size_t size_max) : size_max_(size_max) {}

  // A record of attributes explains no loss, nor does what a crash has left: a range of keys, or whole dirty regions of
  // data.
  static bool is_exact(const Region& region) {
    const bool may_be_dirty_region =
        region.begin % kDirtyDataBytes == 0 && (region.end % kDirtyDataBytes == 0 || region.end == Item::kToEnd);
    return region.kind == Region::Kind::kEntry ||
           (region.kind == Region::Kind::kData && region.begin < region.end && !may_be_dirty_region);
  }

  void add(const Region& region) {
    if (size_ >= size_max_ || !is_exact(region)) return;
    if (region.kind == Region::Kind::kEntry) {
      size_ += names_.emplace(region.inode, region.name).second ? 1 : 0;
      return;
    }
    RangeSet<uint64_t>& bytes = bytes_[region.inode];
    size_ -= bytes.size();
    bytes.add(region.begin, region.end);
    size_ += bytes.size();
  }

  bool has_name(const InodeKey& dir, const char* name) const { return names_.contains({dir, name}); }

  RangeSet<uint64_t> unexplained(const InodeKey& file, uint64_t begin, uint64_t end) const {
    static const RangeSet<uint64_t> none;
    const auto found = bytes_.find(file);
    return (found == bytes_.end() ? none : found->second).gaps(begin, end);
  }

 private:
  const size_t size_max_;
  size_t size_ = 0;
  std::set<std::pair<InodeKey, std::string>> names_;
  std::map<InodeKey, RangeSet<uint64_t>> bytes_;
};

}  // namespace voldfs::replica
