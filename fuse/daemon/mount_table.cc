#include "fuse/daemon/mount_table.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "brick/base/unique_fd.h"

namespace voldfs::fuse {
namespace {

constexpr unsigned kStatxUniqueMountId = 0x4000;  // STATX_MNT_ID_UNIQUE

}  // namespace

std::optional<MountId> mount_on(const char* directory) {
  // Without O_DIRECTORY, which would trigger an automount.
  const unique_fd root(::open(directory, O_PATH | O_CLOEXEC));
  constexpr int kHow = AT_EMPTY_PATH | AT_STATX_DONT_SYNC;
  struct statx plain {};
  struct statx unique {};
  if (!root || ::statx(root.get(), "", kHow, STATX_MNT_ID, &plain) < 0 ||
      ::statx(root.get(), "", kHow, kStatxUniqueMountId, &unique) < 0 ||
      !(plain.stx_attributes & STATX_ATTR_MOUNT_ROOT))
    return std::nullopt;
  return MountId{plain.stx_mnt_id, (unique.stx_mask & kStatxUniqueMountId) ? unique.stx_mnt_id : 0,
                 makedev(plain.stx_dev_major, plain.stx_dev_minor)};
}

}  // namespace voldfs::fuse
