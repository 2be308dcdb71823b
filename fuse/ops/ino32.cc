#include "fuse/ops/ino32.h"

#include <spdlog/spdlog.h>
#include <xxhash.h>

#include <utility>

namespace voldfs::fuse {

uint32_t Ino32Table::number_of(uint64_t inode) {
  constexpr uint32_t kRoot = 1;
  if (inode == kRoot) return kRoot;
  const uint64_t hash = XXH3_64bits(&inode, sizeof inode);
  const auto owner = static_cast<uint32_t>(hash >> 32);
  const MutexLock lock(mutex_);
  for (auto number = static_cast<uint32_t>(hash);; ++number) {
    if (number <= kRoot) continue;
    const Slot& slot = slot_of(number);
    if (slot.number == number && slot.owner == owner) return number;
    if (slot.number == number) continue;
    if (files_ == files_max_) return number;
    if (files_ >= slots_.size() / 4 * 3) grow();
    slot_of(number) = {number, owner};
    if (++files_ == files_max_)
      spdlog::warn("inode_table_full files={} meaning=\"further files may share an inode number\"", files_);
    return number;
  }
}

Ino32Table::Slot& Ino32Table::slot_of(uint32_t number) {
  const size_t mask = slots_.size() - 1;
  size_t at = number & mask;
  while (slots_[at].number != 0 && slots_[at].number != number) at = (at + 1) & mask;
  return slots_[at];
}

void Ino32Table::grow() {
  const std::vector<Slot> old = std::exchange(slots_, std::vector<Slot>(slots_.size() * 2));
  for (const Slot& slot : old)
    if (slot.number != 0) slot_of(slot.number) = slot;
}

}  // namespace voldfs::fuse
