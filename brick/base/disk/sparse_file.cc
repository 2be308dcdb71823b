#include "brick/base/disk/sparse_file.h"

#include <sys/sendfile.h>
#include <unistd.h>

namespace voldfs {
namespace {

// Shares the blocks where it can. copy_file_range(2) does not go from one file system to another.
ssize_t copy_range(int from, int to, off_t at, size_t size) {
  off_t in = at, out = at;
  const ssize_t copied = ::copy_file_range(from, &in, to, &out, size, 0);
  if (copied >= 0 || (errno != EXDEV && errno != EOPNOTSUPP && errno != EINVAL)) return copied;
  return ::lseek(to, at, SEEK_SET) < 0 ? -1 : ::sendfile(to, from, &in, size);
}

}  // namespace

Result<uint64_t> next_data(int fd, uint64_t offset) {
  const off_t data = ::lseek(fd, static_cast<off_t>(offset), SEEK_DATA);
  if (data < 0) return errno == ENXIO ? Result<uint64_t>(UINT64_MAX) : fail_errno();
  return static_cast<uint64_t>(data);
}

Result<void> copy_data_extents(int from, int to) {
  off_t at = 0;
  while ((at = ::lseek(from, at, SEEK_DATA)) >= 0) {
    const off_t end = ::lseek(from, at, SEEK_HOLE);
    if (end < 0) return fail_errno();
    while (at < end) {
      const ssize_t size = copy_range(from, to, at, static_cast<size_t>(end - at));
      if (size < 0) return fail_errno();
      if (size == 0) return fail(EIO);  // the source has shrunk
      at += size;
    }
  }
  return errno == ENXIO ? Result<void>() : fail_errno();
}

}  // namespace voldfs
