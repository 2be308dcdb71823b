#include "brick/store/disk/calls/small_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "brick/base/text/input_file.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/disk.h"

namespace voldfs::store {

Result<std::string> read_small_file(int dir, const char* name) {
  return read_at_most(dir, name, kSmallFileMax, O_NOFOLLOW);
}

Result<void> write_small_file(int dir, const char* name, std::string_view content, mode_t mode) {
  return write_small_file(Disk::plain(), dir, name, content, mode);
}

Result<void> write_small_file(Disk& disk, int dir, const char* name, std::string_view content, mode_t mode) {
  const std::string fresh = std::string(name) + ".new";
  unique_fd fd(disk.openat(dir, fresh.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, mode));
  if (!fd) return fail_errno();
  if (disk.fchmod(fd.get(), mode) != 0) return fail_errno();
  if (auto written = disk.write_all(fd.get(), std::as_bytes(std::span(content)), 0); !written) return written;
  if (disk.fsync(fd.get()) != 0) return fail_errno();
  if (disk.renameat(dir, fresh.c_str(), dir, name) != 0) return fail_errno();
  if (disk.fsync(dir) != 0) return fail_errno();
  return {};
}

}  // namespace voldfs::store
