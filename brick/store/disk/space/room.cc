#include "brick/store/disk/space/room.h"

#include "brick/base/disk/shared_blocks.h"
#include "brick/base/disk/zfs.h"
#include "brick/store/disk/space/holes.h"

namespace voldfs::store {
namespace {

int64_t above_min_free(uint64_t total, uint64_t free, uint32_t percent) {
  return total == 0 ? INT64_MAX : static_cast<int64_t>(free) - static_cast<int64_t>(total / 100 * percent);
}

}  // namespace

void take_fuller(struct statvfs& disk, const Room& room, uint32_t min_free_percent) {
  const uint64_t blocks = room.bytes / disk.f_frsize, blocks_free = room.bytes_free / disk.f_frsize;
  if (above_min_free(blocks, blocks_free, min_free_percent) <
      above_min_free(disk.f_blocks, disk.f_bavail, min_free_percent)) {
    // Its share for root is taken to be ours, so that df's "used" does not jump between two disks that are alike.
    const uint64_t for_root = disk.f_bfree - disk.f_bavail;
    disk.f_bfree = blocks_free + (blocks_free + for_root <= blocks ? for_root : 0);
    disk.f_bavail = blocks_free;
    disk.f_blocks = blocks;
  }
  if (above_min_free(room.inodes, room.inodes_free, min_free_percent) <
      above_min_free(disk.f_files, disk.f_favail, min_free_percent)) {
    disk.f_files = room.inodes;
    disk.f_ffree = disk.f_favail = room.inodes_free;
  }
}

// ZFS never writes in place.
bool is_allocated(int fd, uint64_t offset, uint64_t size) {
  return !is_on_zfs(fd) && unallocated_bytes(fd, offset, size) == 0 &&
         next_shared(fd, offset, offset + size) == offset + size;
}

}  // namespace voldfs::store
