#include "brick/store/disk/space/write_room.h"

#include <linux/fs.h>
#include <linux/magic.h>
#include <linux/quota.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <initializer_list>

#include "brick/store/disk/state/boot.h"

namespace voldfs::store {
namespace {

// quotactl_fd(2): ESRCH says that this kind is off, EINVAL that the file system lacks it, ENOSYS that it has no quotas.
bool may_have_quota(int fd) {
  for (const unsigned kind : {USRQUOTA, GRPQUOTA, PRJQUOTA}) {
    if_dqinfo info{};
    if (::syscall(SYS_quotactl_fd, fd, QCMD(unsigned{Q_GETINFO}, kind), 0, &info) == 0) return true;
    if (errno != ESRCH && errno != EINVAL && errno != ENOSYS) return true;
  }
  return false;
}

bool may_limit_file_size() {
  rlimit limit{};
  return ::getrlimit(RLIMIT_FSIZE, &limit) != 0 || limit.rlim_cur != RLIM_INFINITY;
}

}  // namespace

bool is_sure_to_take(int fd, uint64_t bytes, uint32_t min_free_percent) {
  struct statfs disk {};
  if (::fstatfs(fd, &disk) != 0 || disk.f_frsize <= 0) return false;
  constexpr uint32_t kBtrfsFreePercentMin = 50;
  if (disk.f_type == BTRFS_SUPER_MAGIC && !may_have_btrfs_quota(fd))
    min_free_percent = std::max(min_free_percent, kBtrfsFreePercentMin);
  else if (disk.f_type != EXT4_SUPER_MAGIC && disk.f_type != XFS_SUPER_MAGIC && disk.f_type != TMPFS_MAGIC)
    return false;
  const uint64_t blocks = disk.f_blocks / 100 * min_free_percent + bytes / static_cast<uint64_t>(disk.f_frsize);
  return disk.f_bavail > blocks && !may_have_quota(fd) && !may_limit_file_size();
}

void disable_copy_on_write(int fd, Disk& disk) {
  int flags = 0;
  // Only btrfs has this flag, and other file systems may refuse it.
  if (::ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) std::ignore = disk.set_flags(fd, flags | FS_NOCOW_FL);
}

}  // namespace voldfs::store
