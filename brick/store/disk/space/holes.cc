#include "brick/store/disk/space/holes.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>

#include "brick/base/disk/extent_map.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/magic_link.h"

namespace voldfs::store {
namespace {

constexpr uint64_t kExtentBlockBytes = 4096;

// FIEMAP refuses a descriptor with O_PATH. Only XFS preallocates by itself, so only there is an open worth its cost.
unique_fd reopen_path_on_xfs(int fd) {
  struct statfs file_system {};
  const bool is_path = (::fcntl(fd, F_GETFL) & O_PATH) != 0;
  if (!is_path || ::fstatfs(fd, &file_system) != 0 || file_system.f_type != XFS_SUPER_MAGIC) return {};
  const RootScope scope;
  return unique_fd(::open(MagicLink(fd).c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
}

}  // namespace

// SEEK_HOLE is second best, because it takes preallocated blocks for a hole.
uint64_t unallocated_bytes(int fd, uint64_t offset, uint64_t size) {
  if (offset > INT64_MAX || size > INT64_MAX - offset) return size;
  const uint64_t end = offset + size;
  uint64_t holes = 0;
  const auto walked = walk_extent_map(fd, offset, end, [&](const MappedExtent& extent) {
    holes += extent.begin - offset;
    offset = extent.end;
    return true;
  });
  if (!walked) {
    const off_t hole = ::lseek(fd, static_cast<off_t>(offset), SEEK_HOLE);
    if (hole >= 0) offset = std::min(static_cast<uint64_t>(hole), end);
  }
  return holes + (end - offset);
}

uint64_t allocated_within_size(int fd, uint64_t size, uint64_t allocated) {
  const unique_fd readable = reopen_path_on_xfs(fd);
  const uint64_t end = (size + kExtentBlockBytes - 1) / kExtentBlockBytes * kExtentBlockBytes;
  return unallocated_bytes(readable ? readable.get() : fd, end, allocated);
}

bool has_prompt_block_counts(int fd) {
  struct statfs file_system {};
  if (::fstatfs(fd, &file_system) != 0) return false;
  return file_system.f_type == EXT4_SUPER_MAGIC || file_system.f_type == XFS_SUPER_MAGIC ||
         file_system.f_type == BTRFS_SUPER_MAGIC || file_system.f_type == TMPFS_MAGIC;
}

}  // namespace voldfs::store
