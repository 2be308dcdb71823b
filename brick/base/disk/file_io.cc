#include "brick/base/disk/file_io.h"

#include <sys/statvfs.h>
#include <unistd.h>

namespace voldfs {

Result<size_t> pread_fully(int fd, std::span<std::byte> buffer, uint64_t offset) {
  size_t done = 0;
  while (done < buffer.size()) {
    const ssize_t count = ::pread(fd, buffer.data() + done, buffer.size() - done, static_cast<off_t>(offset + done));
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return fail_errno();
    if (count == 0) break;
    done += static_cast<size_t>(count);
  }
  return done;
}

Result<void> pwrite_fully(int fd, std::span<const std::byte> bytes, uint64_t offset) {
  for (size_t done = 0; done < bytes.size();) {
    const ssize_t count = ::pwrite(fd, bytes.data() + done, bytes.size() - done, static_cast<off_t>(offset + done));
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) return count == 0 ? fail(EIO) : fail_errno();
    done += static_cast<size_t>(count);
  }
  return {};
}

Result<void> sync_data(int fd) { return ::fdatasync(fd) == 0 ? Result<void>() : fail_errno(); }

Result<uint64_t> disk_bytes(int fd) {
  struct statvfs disk {};
  if (::fstatvfs(fd, &disk) != 0) return fail_errno();
  return uint64_t{disk.f_blocks} * disk.f_frsize;
}

}  // namespace voldfs
