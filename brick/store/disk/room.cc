#include "brick/store/disk/room.h"

#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <array>
#include <cstddef>

#include "brick/base/disk/zfs.h"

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

// SEEK_HOLE is second best, because it takes preallocated blocks for a hole.
bool is_allocated(int fd, uint64_t offset, uint64_t size) {
  if (is_on_zfs(fd)) return false;  // it never writes in place
  if (offset > INT64_MAX || size > INT64_MAX - offset) return false;
  for (const uint64_t end = offset + size; offset < end;) {
    alignas(fiemap) std::array<std::byte, sizeof(fiemap) + sizeof(fiemap_extent)> buffer{};
    auto* const map = reinterpret_cast<fiemap*>(buffer.data());
    map->fm_start = offset;
    map->fm_length = end - offset;
    map->fm_extent_count = 1;
    if (::ioctl(fd, FS_IOC_FIEMAP, map) != 0)
      return ::lseek(fd, static_cast<off_t>(offset), SEEK_HOLE) >= static_cast<off_t>(end);
    const fiemap_extent& extent = map->fm_extents[0];
    const uint64_t extent_end = extent.fe_logical + extent.fe_length;
    if (map->fm_mapped_extents == 0 || extent.fe_logical > offset || extent_end <= offset) return false;
    offset = extent_end;
  }
  return true;
}

}  // namespace voldfs::store
