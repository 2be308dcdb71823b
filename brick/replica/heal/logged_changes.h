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

// The names and byte ranges that clients are known to have changed, according to the primary's change log.
//
// A heal overwrites a replica with the primary's copy. If a client's update has removed a name or replaced some bytes,
// the replica's version is simply outdated, and may be destroyed. Any other difference may be damage on the primary. So
// the primary sends its log records to the replica, where QuarantineWriter collects them in this class, and saves
// whatever they do not account for.
//
// Once the set has `size_max` names and ranges, it ignores further records. That errs on the safe side, because more is
// saved. Only the heal's thread uses the object.
class LoggedChanges {
 public:
  explicit LoggedChanges(size_t size_max) : size_max_(size_max) {}

  // Returns true if the log record `region` proves that an update changed this name or these bytes. A record of
  // attributes does not. Nor do the coarse records that a crash leaves in the log: ranges of inode keys, and byte
  // ranges that consist of whole regions of the dirty-region log (see DirtyLog).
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

  // Returns true if an update has changed this entry of the directory.
  bool has_name(const InodeKey& dir, const char* name) const { return names_.contains({dir, name}); }

  // Returns the parts of the bytes [begin, end) of the file that no known update has changed.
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
