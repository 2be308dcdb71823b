#pragma once

#include <compare>
#include <cstdint>

#include "brick/replica/log/region.h"

namespace voldfs::replica {

// What one record of the dirty-region log stands for: an aligned range of a term's keys, or of a file's bytes. Inodes
// that were made together have neighbouring keys and tend to change together, so one record serves many changes. Each
// level is kFanOut times as wide as the one below.
struct DirtyCell {
  // Only releases up to 0.3.0 write kMetadata, which is kInodes two levels up.
  enum class Kind : uint8_t { kNone = 0, kMetadata = 1, kHeads = 2, kData = 3, kEverything = 4, kInodes = 5 };
  static constexpr unsigned kFanOutBits = 4;
  static constexpr uint64_t kFanOut = 1U << kFanOutBits;
  static constexpr uint8_t kLevelMax = 10;  // one cell for a whole file

  Kind kind = Kind::kNone;
  InodeKey inode{};  // unless kData, only the term
  uint8_t level = 0;
  uint64_t index = 0;

  DirtyCell parent() const { return {kind, inode, static_cast<uint8_t>(level + 1), index >> kFanOutBits}; }
  bool is_wide() const { return level > 0 || kind == Kind::kEverything; }
  Region region() const;
  // The lowest level at which one cell holds both. REQUIRES: the same kind and inode
  uint8_t level_in_common(const DirtyCell& other) const;
  auto operator<=>(const DirtyCell&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// The narrowest cells that hold an item, at most kFanOut: `first`, and its neighbours up to `last_index`.
struct DirtyCells {
  DirtyCell first;
  uint64_t last_index = 0;

  static DirtyCells of(const Item& item);
};

}  // namespace voldfs::replica
