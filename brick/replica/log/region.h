#pragma once

#include <compare>
#include <cstdint>
#include <string>

#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// A key that is greater than the key of every inode. An InodeKey identifies an inode on all replicas of a set.
inline constexpr InodeKey kEndOfKeys{UINT64_MAX, UINT64_MAX};

inline InodeKey key_after(const InodeKey& key) { return {key.term, key.serial + 1}; }

// A part of the files that may differ between two replicas. The change log consists of regions, and a heal compares
// them. A region is either an Item (the name, attributes or byte range that an update changes), or the same part of
// every inode in a range of keys. Ranges of keys are used when the details are unknown, as after a crash.
struct Region {
  // These values are stored on disk and sent to other replicas.
  enum class Kind : uint8_t {
    // These three kinds mean the same as in Item.
    kEntry = 1,
    kAttributes = 2,
    kData = 3,
    // These kinds cover the inodes in [inode, limit). Each kind includes the one before it.
    kMetadata = 4,  // The attributes, and all entries of a directory.
    kHeads = 5,     // Also the first kHeadBytes of a file.
    kWhole = 6,     // Also all other data.
  };

  Kind kind = Kind::kAttributes;
  InodeKey inode;
  InodeKey limit{};             // This is used only for a range of keys.
  std::string name{};           // This is used only for kEntry.
  uint64_t begin = 0, end = 0;  // For kData, the region is the bytes [begin, end).

  // Converts an item. An entry without a name stands for all entries of its directory.
  static Region of(const Item& item) {
    if (item.kind == Item::Kind::kEntry && item.name.empty()) {
      return {Kind::kMetadata, item.inode, key_after(item.inode)};
    }
    return {static_cast<Kind>(item.kind), item.inode, {}, item.name, item.begin, item.end};
  }
  // Returns the region that contains everything in the inodes from `first` on.
  static Region all_from(const InodeKey& first) { return {Kind::kWhole, first, kEndOfKeys}; }

  bool is_key_range() const { return kind >= Kind::kMetadata; }
  // Returns the key after the last inode of the region.
  InodeKey end_key() const { return is_key_range() ? limit : key_after(inode); }
  auto operator<=>(const Region&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

}  // namespace voldfs::replica
