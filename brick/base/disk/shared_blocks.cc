#include "brick/base/disk/shared_blocks.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <algorithm>
#include <cerrno>

#include "brick/base/disk/extent_map.h"

namespace voldfs {

uint64_t next_shared(int fd, uint64_t begin, uint64_t end) {
  uint64_t first = end;
  const auto walked = walk_extent_map(fd, begin, end, [&](const MappedExtent& extent) {
    if (extent.is_shared) first = extent.begin;
    begin = extent.end;
    return !extent.is_shared;
  });
  return walked || walked.error().code == EOPNOTSUPP || walked.error().code == ENOTTY ? first : begin;
}

Result<uint64_t> count_shared_bytes(int fd) {
  uint64_t bytes = 0;
  const auto add = [&](const MappedExtent& extent) {
    if (extent.is_shared) bytes += extent.end - extent.begin;
    return true;
  };
  return walk_extent_map(fd, 0, INT64_MAX, add).map([&] { return bytes; });
}

Result<uint64_t> count_common_bytes(int fd, int other, uint64_t distance) {
  uint64_t bytes = 0;
  Result<void> compared;
  const auto walked = walk_extent_map(fd, 0, INT64_MAX, [&](const MappedExtent& own) {
    compared = walk_extent_map(other, own.begin + distance, own.end + distance, [&](const MappedExtent& theirs) {
      if (theirs.shift + distance == own.shift) bytes += theirs.end - theirs.begin;
      return true;
    });
    return compared.has_value();
  });
  return (walked ? compared : walked).map([&] { return bytes; });
}

bool can_unshare(int fd, int mode) {
  struct statfs disk {};
  return (mode & ~FALLOC_FL_KEEP_SIZE) == 0 && ::fstatfs(fd, &disk) == 0 && disk.f_type == XFS_SUPER_MAGIC;
}

int fallocate_unshared(int fd, int mode, off_t offset, off_t size) {
  if (offset >= 0 && size > 0 && static_cast<uint64_t>(size) <= kUnshareBytesMax && can_unshare(fd, mode)) {
    struct stat file {};
    if (::fstat(fd, &file) != 0) return -1;
    const auto end = static_cast<off_t>(std::min<uint64_t>(static_cast<uint64_t>(offset) + size, file.st_size));
    const auto begin = static_cast<off_t>(next_shared(fd, offset, end));
    if (begin < end && ::fallocate(fd, FALLOC_FL_UNSHARE_RANGE | FALLOC_FL_KEEP_SIZE, begin, end - begin) != 0)
      return -1;
  }
  return ::fallocate(fd, mode, offset, size);
}

}  // namespace voldfs
