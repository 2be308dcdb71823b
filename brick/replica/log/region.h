#pragma once

#include <compare>
#include <cstdint>
#include <string>

#include "brick/replica/tree/item.h"

namespace voldfs::replica {

inline constexpr InodeKey kEndOfKeys{UINT64_MAX, UINT64_MAX};

inline InodeKey key_after(const InodeKey& key) { return {key.term, key.serial + 1}; }

// A part of the tree that may differ between two replicas: an item, or a part of every inode in a range of keys.
struct Region {
  enum class Kind : uint8_t {
    // As in Item.
    kEntry = 1,
    kAttributes = 2,
    kData = 3,
    // Of the inodes from `inode` up to `limit`. Each kind includes the one before it.
    kMetadata = 4,  // the attributes, and all entries of a directory
    kHeads = 5,     // the first kHeadBytes of a file
    kWhole = 6,
  };

  Kind kind = Kind::kAttributes;
  InodeKey inode;
  InodeKey limit{};
  std::string name{};
  uint64_t begin = 0, end = 0;

  // An entry without a name stands for all entries of its directory.
  static Region of(const Item& item) {
    if (item.kind == Item::Kind::kEntry && item.name.empty()) {
      return {Kind::kMetadata, item.inode, key_after(item.inode)};
    }
    return {static_cast<Kind>(item.kind), item.inode, {}, item.name, item.begin, item.end};
  }
  static Region all_from(const InodeKey& first) { return {Kind::kWhole, first, kEndOfKeys}; }

  bool is_key_range() const { return kind >= Kind::kMetadata; }
  InodeKey end_key() const { return is_key_range() ? limit : key_after(inode); }
  auto operator<=>(const Region&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

}  // namespace voldfs::replica
