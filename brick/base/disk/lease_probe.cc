#include "brick/base/disk/lease_probe.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>

#include "brick/base/unique_fd.h"

namespace voldfs {
namespace {

bool are_leases_disabled() {
  const unique_fd setting(::open("/proc/sys/fs/leases-enable", O_RDONLY | O_CLOEXEC));
  char digit = 0;
  return setting && ::read(setting.get(), &digit, 1) == 1 && digit == '0';
}

Result<bool> conflicts_with_lease(int fd, int type) {
  // SIGIO, the default signal for a broken lease, would end the process.
  if (::fcntl(fd, F_SETSIG, SIGURG) != 0) return fail_errno();
  if (::fcntl(fd, F_SETLEASE, type) == 0)
    return ::fcntl(fd, F_SETLEASE, F_UNLCK) == 0 ? Result<bool>(false) : fail_errno();
  const Error error = Error::from_errno();
  if (error.code == EAGAIN) return true;
  // The kernel looks for conflicting opens before it looks at the sysctl (fs/locks.c, generic_add_lease), so this
  // EINVAL means that there are none. A file system without leases also answers EINVAL, but has not looked.
  if (error.code == EINVAL && are_leases_disabled()) return false;
  return fail(error);
}

}  // namespace

Result<bool> has_other_opens(int fd) { return conflicts_with_lease(fd, F_WRLCK); }

Result<bool> has_writers(int fd) { return conflicts_with_lease(fd, F_RDLCK); }

}  // namespace voldfs
