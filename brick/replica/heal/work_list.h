#pragma once

#include <array>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "brick/base/range_set.h"
#include "brick/base/result.h"
#include "brick/replica/log/region.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// What is to be compared of one inode, besides its attributes.
struct InodeWork {
  InodeKey key;
  bool has_all_entries = false;
  std::set<std::string> names{};
  RangeSet<uint64_t> bytes{};

  size_t size() const { return 1 + names.size() + bytes.size(); }
};

// A union of regions, in the order of keys. When it is full, it widens what is added. One thread.
class WorkList {
 public:
  explicit WorkList(size_t size_max) : size_max_(size_max) {}

  void add(const Region& region);
  // Removes the inode with the lowest key before `limit`. Ranges of keys are looked up in the tree's index.
  Result<std::optional<InodeWork>> take(const Tree& tree, const InodeKey& limit);
  // Removes about `count` regions.
  std::vector<Region> take_regions(size_t count);
  // Lets `remove_done` remove what is done of an inode's work. The attributes count as done.
  void mark_done(const InodeKey& key, const std::function<void(InodeWork&)>& remove_done);
  // Joins the ranges of bytes that are at most `gap` apart, if that shortens the list by a third. False: it would not.
  bool close_gaps(uint64_t gap);

  InodeKey first_key() const;  // kEndOfKeys: the list is empty
  size_t size() const;         // inodes, names and ranges
  bool is_half_full() const { return size() * 2 >= size_max_; }
  // An estimate, which takes time in proportion to size().
  uint64_t count_inodes(const Tree& tree) const;

 private:
  struct KeyRanges {
    Region::Kind kind;
    RangeSet<InodeKey> keys{};
  };

  void add_to_inode(const InodeKey& key, const Region& region);
  Result<void> expand(const Tree& tree, KeyRanges& ranges);

  size_t size_max_;
  std::map<InodeKey, InodeWork> inodes_;
  size_t inodes_size_ = 0;
  std::array<KeyRanges, 3> ranges_{{{Region::Kind::kMetadata}, {Region::Kind::kHeads}, {Region::Kind::kWhole}}};
};

}  // namespace voldfs::replica
