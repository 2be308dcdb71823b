#include "brick/base/disk/disk_health.h"

#include <fcntl.h>
#include <sys/statvfs.h>

#include <cerrno>

#include "brick/base/disk/write_protection.h"
#include "brick/base/unique_fd.h"

namespace voldfs {
namespace {

DiskHealth health_after(Error error) {
  if (error.code == EROFS) return DiskHealth::kReadOnly;
  return is_disk_error(error) || error.code == ESHUTDOWN ? DiskHealth::kFailed : DiskHealth::kOk;
}

}  // namespace

// The flags of the mount are not enough. Since Linux 6.15 ext4 stays "rw" after an error (emergency_ro), and no file
// system shows a shutdown in them. Both refuse to open a file for writing.
DiskHealth disk_health(int dot) {
  const unique_fd lock(::openat(dot, "lock", O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (lock) return DiskHealth::kOk;
  if (const DiskHealth health = health_after(Error::from_errno()); health != DiskHealth::kOk) return health;
  // The brick has never served, or the caller is not root.
  struct statvfs disk {};
  if (::fstatvfs(dot, &disk) != 0) return health_after(Error::from_errno());
  return (disk.f_flag & ST_RDONLY) != 0 ? DiskHealth::kReadOnly : DiskHealth::kOk;
}

DiskHealth disk_health(const std::string& brick_path) {
  const unique_fd dot(::open((brick_path + "/.voldfs").c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  if (!dot) return health_after(Error::from_errno());
  const DiskHealth health = disk_health(dot.get());
  if (health != DiskHealth::kReadOnly) return health;
  // A descriptor of a protection that has just been lifted stays read-only, so the path is tried again.
  if (!is_write_protected(brick_path)) {
    const unique_fd again(::open((brick_path + "/.voldfs").c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    return again ? disk_health(again.get()) : health_after(Error::from_errno());
  }
  // A file system that was shut down refuses to open a file for reading too.
  if (!unique_fd(::openat(dot.get(), "lock", O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)) &&
      health_after(Error::from_errno()) == DiskHealth::kFailed)
    return DiskHealth::kFailed;
  return is_read_only_underneath(brick_path) ? DiskHealth::kReadOnly : DiskHealth::kOk;
}

DiskHealth parse_disk_health(std::string_view text) {
  if (text == to_string(DiskHealth::kOk)) return DiskHealth::kOk;
  return text == to_string(DiskHealth::kReadOnly) ? DiskHealth::kReadOnly : DiskHealth::kFailed;
}

std::string disk_fault(DiskHealth health) {
  if (health == DiskHealth::kOk) return "";
  return health == DiskHealth::kReadOnly ? "its file system is read-only"
                                         : "its file system has shut down or returns I/O errors";
}

}  // namespace voldfs
