#include "brick/replica/log/dirty_cell.h"

#include <algorithm>
#include <bit>

#include "brick/replica/log/limits.h"

namespace voldfs::replica {

Region DirtyCell::region() const {
  const auto start_of = [&](uint64_t cell, uint64_t unit) {
    const uint64_t narrowest = cell << (kFanOutBits * level);
    return narrowest > UINT64_MAX / unit ? UINT64_MAX : narrowest * unit;
  };
  const auto keys = [&](Region::Kind depth, uint64_t unit) {
    return Region{depth, {inode.term, start_of(index, unit)}, {inode.term, start_of(index + 1, unit)}};
  };
  if (kind == Kind::kInodes) return keys(Region::Kind::kMetadata, 1);
  if (kind == Kind::kMetadata) return keys(Region::Kind::kMetadata, kDirtyMetadataKeys);
  if (kind == Kind::kHeads) return keys(Region::Kind::kHeads, kDirtyHeadKeys);
  if (kind != Kind::kData) return Region::all_from(store::kRootKey);
  return {Region::Kind::kData, inode, {}, {}, start_of(index, kDirtyDataBytes), start_of(index + 1, kDirtyDataBytes)};
}

uint8_t DirtyCell::level_in_common(const DirtyCell& other) const {
  const uint8_t lowest = std::max(level, other.level);
  const uint64_t differing =
      (index >> (kFanOutBits * (lowest - level))) ^ (other.index >> (kFanOutBits * (lowest - other.level)));
  return static_cast<uint8_t>(lowest + (std::bit_width(differing) + kFanOutBits - 1) / kFanOutBits);
}

DirtyCells DirtyCells::of(const Item& item) {
  const auto by_key = [&](DirtyCell::Kind kind, uint64_t unit) {
    return DirtyCells{{kind, {item.inode.term, 0}, 0, item.inode.serial / unit}, item.inode.serial / unit};
  };
  if (item.kind != Item::Kind::kData || item.begin >= item.end) return by_key(DirtyCell::Kind::kInodes, 1);
  if (item.end <= kHeadBytes) return by_key(DirtyCell::Kind::kHeads, kDirtyHeadKeys);
  DirtyCells cells{{DirtyCell::Kind::kData, item.inode, 0, item.begin / kDirtyDataBytes},
                   (item.end - 1) / kDirtyDataBytes};
  while (cells.last_index - cells.first.index >= DirtyCell::kFanOut ||
         (item.end == Item::kToEnd && cells.first.level < DirtyCell::kLevelMax)) {
    cells = {cells.first.parent(), cells.last_index >> DirtyCell::kFanOutBits};
  }
  return cells;
}

}  // namespace voldfs::replica
