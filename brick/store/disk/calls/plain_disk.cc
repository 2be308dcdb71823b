#include "brick/store/disk/calls/plain_disk.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "brick/base/disk/reflink.h"
#include "brick/base/disk/shared_blocks.h"
#include "brick/base/disk/sync_file_system.h"
#include "brick/base/system_call.h"
#include "brick/store/disk/calls/magic_link.h"
#include "brick/store/disk/calls/xattrat.h"

namespace voldfs::store {

int PlainDisk::openat(int dir, const char* path, int flags, mode_t mode) {
  return ::openat(dir, path, flags | O_NOFOLLOW, mode);
}
int PlainDisk::mkdirat(int dir, const char* path, mode_t mode) { return ::mkdirat(dir, path, mode); }
int PlainDisk::mknodat(int dir, const char* path, mode_t mode, dev_t device) {
  return ::mknodat(dir, path, mode, device);
}
int PlainDisk::symlinkat(const char* target, int dir, const char* path) { return ::symlinkat(target, dir, path); }
int PlainDisk::unlinkat(int dir, const char* path, int flags) { return ::unlinkat(dir, path, flags); }

int PlainDisk::linkat(int from_dir, const char* from, int to_dir, const char* to, int flags) {
  return ::linkat(from_dir, from, to_dir, to, flags);
}

int PlainDisk::renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) {
  return ::renameat2(from_dir, from, to_dir, to, flags);
}

int PlainDisk::fchownat(int at, const char* path, uid_t uid, gid_t gid) {
  return ::fchownat(at, path, uid, gid, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW);
}

// Here and below, EBADF means that the descriptor has O_PATH.
int PlainDisk::fchmod(int fd, mode_t mode) {
  const int done = ::fchmod(fd, mode);
  return done == 0 || errno != EBADF ? done : ::chmod(MagicLink(fd).c_str(), mode);
}

int PlainDisk::utimensat(int at, const char* path, const timespec* times) {
  return ::utimensat(at, path, times, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW);
}

int PlainDisk::setxattrat(int at, const char* path, const char* name, std::span<const std::byte> value, int flags) {
  if (*path == '\0') {
    const int done = ::fsetxattr(at, name, value.data(), value.size(), flags);
    if (done == 0 || errno != EBADF) return done;
    return ::setxattr(MagicLink(at).c_str(), name, value.data(), value.size(), flags);
  }
  const XattrArgs args{reinterpret_cast<uint64_t>(value.data()), static_cast<uint32_t>(value.size()),
                       static_cast<uint32_t>(flags)};
  const auto by_link = [&] {
    return ::lsetxattr(MagicLink(at, path).c_str(), name, value.data(), value.size(), flags);
  };
  return static_cast<int>(xattrat_or(by_link, kSetxattrat, at, path, AT_SYMLINK_NOFOLLOW, name, &args, sizeof args));
}

int PlainDisk::removexattrat(int at, const char* path, const char* name) {
  if (*path == '\0') {
    const int done = ::fremovexattr(at, name);
    return done == 0 || errno != EBADF ? done : ::removexattr(MagicLink(at).c_str(), name);
  }
  const auto by_link = [&] { return ::lremovexattr(MagicLink(at, path).c_str(), name); };
  return static_cast<int>(xattrat_or(by_link, kRemovexattrat, at, path, AT_SYMLINK_NOFOLLOW, name));
}

int PlainDisk::set_flags(int fd, int flags) { return ::ioctl(fd, FS_IOC_SETFLAGS, &flags); }

ssize_t PlainDisk::pread(int fd, std::span<std::byte> out, off_t offset) {
  return ::pread(fd, out.data(), out.size(), offset);
}

ssize_t PlainDisk::pwrite(int fd, std::span<const std::byte> data, off_t offset, int flags) {
  const iovec piece{const_cast<std::byte*>(data.data()), data.size()};
  return ::pwritev2(fd, &piece, 1, offset, flags);
}

ssize_t PlainDisk::copy_file_range(int from, off_t* from_offset, int to, off_t* to_offset, size_t size) {
  return ::copy_file_range(from, from_offset, to, to_offset, size, 0);
}

bool PlainDisk::can_clone(int fd) { return reflinks_of(fd) != Reflinks::kNone; }

ssize_t PlainDisk::clone_range(const CloneRange& range) {
  struct stat source {};
  if (::fstat(range.from, &source) != 0) return -1;
  const auto end = static_cast<uint64_t>(source.st_size);
  const uint64_t size = std::min(range.size, end - std::min(end, range.from_offset));
  if (size == 0) return 0;
  const auto cloned = clone_blocks(range.from, range.from_offset, range.to, range.to_offset, size);
  return cloned ? static_cast<ssize_t>(size) : with_errno(cloned.error());
}

int PlainDisk::ftruncate(int fd, off_t size) { return ::ftruncate(fd, size); }
int PlainDisk::truncate(int fd, off_t size) { return ::truncate(MagicLink(fd).c_str(), size); }
int PlainDisk::fallocate(int fd, int mode, off_t offset, off_t size) {
  return fallocate_unshared(fd, mode, offset, size);
}

void PlainDisk::store_mapped(const InodeKey&, uint64_t, std::span<const std::byte>,
                             const std::function<void()>& change) {
  change();
}

int PlainDisk::fsync(int fd) { return ::fsync(fd); }
int PlainDisk::fdatasync(int fd) { return ::fdatasync(fd); }
int PlainDisk::syncfs(int fd) { return sync_file_system(fd); }

int PlainDisk::sync_file_range(int fd, off_t offset, off_t size, unsigned flags) {
  return ::sync_file_range(fd, offset, size, flags);
}

timespec PlainDisk::reported_ctime(int, const char*, const timespec& own) { return own; }
Result<void> PlainDisk::vouch(int, const char*, const timespec*) { return {}; }
Result<void> PlainDisk::check_copies(int, uint64_t, uint64_t) { return {}; }
Result<void> PlainDisk::reconcile(int, uint64_t, uint64_t) { return {}; }
bool PlainDisk::may_have_lost_name(int, const char*) { return true; }
bool PlainDisk::keeps_removed() const { return false; }
bool PlainDisk::is_replicated() const { return false; }
Result<InodeKey> PlainDisk::key_at(int, const char*) { return fail(EOPNOTSUPP); }
Result<unique_fd> PlainDisk::open_by_key(const InodeKey&, mode_t, int) { return fail(ESTALE); }

}  // namespace voldfs::store
