#include "brick/base/disk/reflink.h"

#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>

#include <array>

namespace voldfs {
namespace {

// This is struct xfs_fsop_geom_v4 of xfs_fs.h, of which only the flags are needed.
struct XfsGeometry {
  std::array<uint32_t, 23> before;
  uint32_t flags;
  std::array<uint32_t, 4> after;
};
static_assert(sizeof(XfsGeometry) == 112);
constexpr unsigned long kXfsGetGeometry = _IOR('X', 124, XfsGeometry);
constexpr uint32_t kXfsHasReflinks = 1U << 20U;

}  // namespace

Reflinks reflinks_of(int fd) {
  struct statfs disk {};
  if (::fstatfs(fd, &disk) != 0) return Reflinks::kNone;
  if (disk.f_type == BTRFS_SUPER_MAGIC) return Reflinks::kBtrfs;
  XfsGeometry geometry{};
  const bool is_known = disk.f_type == XFS_SUPER_MAGIC && ::ioctl(fd, kXfsGetGeometry, &geometry) == 0;
  return is_known && (geometry.flags & kXfsHasReflinks) ? Reflinks::kXfs : Reflinks::kNone;
}

Result<void> clone_blocks(int from, uint64_t from_offset, int to, uint64_t to_offset, uint64_t size) {
  const file_clone_range range{from, from_offset, size, to_offset};
  return ::ioctl(to, FICLONERANGE, &range) == 0 ? Result<void>() : fail_errno();
}

}  // namespace voldfs
