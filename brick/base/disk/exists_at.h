#pragma once

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "brick/base/result.h"

namespace voldfs {

// Whether `path` below `dir` leads to anything. libc's faccessat() uses faccessat2 of Linux
// 5.8, and has no fallback if a seccomp filter refuses that with another error than ENOSYS.
inline Result<bool> exists_at(int dir, const char* path, int flags = AT_SYMLINK_NOFOLLOW) {
  if (::faccessat(dir, path, F_OK, flags) == 0) return true;
  struct stat ignored {};
  if ((errno == EPERM || errno == EACCES) && ::fstatat(dir, path, &ignored, flags) == 0) return true;
  return errno == ENOENT ? Result<bool>(false) : fail_errno();
}

}  // namespace voldfs
