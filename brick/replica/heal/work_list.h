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

// What a heal has to compare of one inode, besides its attributes, which are always compared.
struct InodeWork {
  InodeKey key;
  bool has_all_entries = false;   // All entries of the directory are compared, so `names` is empty.
  std::set<std::string> names{};  // Single entries of a directory.
  RangeSet<uint64_t> bytes{};     // Byte ranges of a file.

  // Returns how much of a WorkList's capacity this takes.
  size_t size() const { return 1 + names.size() + bytes.size(); }
};

// The set of regions (names, attributes, byte ranges, or ranges of inodes) that a heal still has to compare between two
// replicas. Overlapping regions are merged, so something that has changed many times is compared once. The list is
// ordered by inode key, the id of an inode on all replicas.
//
// The primary fills a list from the change logs of both replicas, and takes one inode at a time out of it with take().
// The replica that is being healed collects its own requests in another list, and sends them with take_regions().
//
// The memory is bounded. When the list is full, add() stores a coarser region that contains the new one. That costs
// more comparisons, but never misses a difference. Only one thread may use a list.
class WorkList {
 public:
  // Once the list contains `size_max` inodes, names and byte ranges, further regions are widened.
  explicit WorkList(size_t size_max) : size_max_(size_max) {}

  void add(const Region& region);
  // Removes and returns the work for the inode with the lowest key, or nothing if no key is below `limit`. Ranges of
  // keys are expanded into inodes through the tree's index (its table of all keys), and reading the index can fail.
  Result<std::optional<InodeWork>> take(const Tree& tree, const InodeKey& limit);
  // Removes and returns about `count` regions.
  std::vector<Region> take_regions(size_t count);
  // Removes the finished part of an inode's work. `remove_done` is called to remove the finished names and bytes, and
  // the attributes always count as finished. It does nothing if the inode is not listed individually.
  void mark_done(const InodeKey& key, const std::function<void(InodeWork&)>& remove_done);
  // Joins the byte ranges that are at most `gap` bytes apart, if that shortens the list by more than a third. Otherwise
  // it changes nothing and returns false.
  bool close_gaps(uint64_t gap);

  InodeKey first_key() const;  // Returns kEndOfKeys if the list is empty.
  size_t size() const;         // Returns the number of inodes, names and ranges.
  bool is_half_full() const { return size() * 2 >= size_max_; }
  // Returns an estimate of the number of inodes in the list. It takes time in proportion to size().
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
  size_t inodes_size_ = 0;  // The sum of InodeWork::size() over inodes_.
  // These are the ranges of keys, with one set for each depth of comparison.
  std::array<KeyRanges, 3> ranges_{{{Region::Kind::kMetadata}, {Region::Kind::kHeads}, {Region::Kind::kWhole}}};
};

}  // namespace voldfs::replica
