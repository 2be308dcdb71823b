#pragma once

#include <compare>
#include <cstdint>

#include "brick/replica/log/region.h"

namespace voldfs::replica {

// The part of a replica's files that one record of the dirty-region log (DirtyLog) stands for. That log tells what may
// have changed since the last sync of the file system. A cell is either an aligned range of inode keys or an aligned
// range of one file's bytes.
//
// An inode key identifies an inode on all replicas. It consists of a term (the period of one primary) and a serial
// number. Inodes that were created together have neighboring keys and tend to change together, so one record serves
// many changes. The cells of a kind form a tree, in which each level is kFanOut times as wide as the level below.
struct DirtyCell {
  // These values are stored. At level 0, a cell of each kind stands for the following:
  //
  //   kNone         Nothing. It marks a free slot.
  //   kInodes       The attributes of one inode, and its entries if it is a directory.
  //   kMetadata     The same as kInodes at level 2. Only releases up to 0.3.0 write it.
  //   kHeads        The first kHeadBytes of kDirtyHeadKeys files.
  //   kData         kDirtyDataBytes of one file.
  //   kEverything   All inodes with all of their data.
  enum class Kind : uint8_t { kNone = 0, kMetadata = 1, kHeads = 2, kData = 3, kEverything = 4, kInodes = 5 };
  static constexpr unsigned kFanOutBits = 4;
  static constexpr uint64_t kFanOut = 1U << kFanOutBits;
  static constexpr uint8_t kLevelMax = 10;  // At this level, one cell covers a whole file.

  Kind kind = Kind::kNone;
  InodeKey inode{};  // For kData, this is the file. For a range of keys, only the term is set.
  uint8_t level = 0;
  uint64_t index = 0;  // The number of the range, in units of its width.

  DirtyCell parent() const { return {kind, inode, static_cast<uint8_t>(level + 1), index >> kFanOutBits}; }
  bool is_wide() const { return level > 0 || kind == Kind::kEverything; }
  // Returns the region that a heal has to compare for this cell.
  Region region() const;
  // Returns the lowest level at which one cell contains both this cell and `other`.
  // REQUIRES: both cells have the same `kind` and `inode`.
  uint8_t level_in_common(const DirtyCell& other) const;
  auto operator<=>(const DirtyCell&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// The narrowest cells that together contain an item (the name, attributes or byte range that an update changes). They
// are `first` and its neighbors up to and including `last_index`. There are at most kFanOut of them.
struct DirtyCells {
  DirtyCell first;
  uint64_t last_index = 0;

  static DirtyCells of(const Item& item);
};

}  // namespace voldfs::replica
