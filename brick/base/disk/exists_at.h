#pragma once

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

namespace voldfs {

// Whether `path` below `dir` leads to anything. If not, errno says why. libc's faccessat() uses faccessat2 of Linux
// 5.8, and has no fallback if a seccomp filter refuses that with another error than ENOSYS.
inline bool exists_at(int dir, const char* path, int flags = AT_SYMLINK_NOFOLLOW) {
  if (::faccessat(dir, path, F_OK, flags) == 0) return true;
  if (errno != EPERM && errno != EACCES) return false;
  struct stat ignored {};
  return ::fstatat(dir, path, &ignored, flags) == 0;
}

}  // namespace voldfs
