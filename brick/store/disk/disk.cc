#include "brick/store/disk/disk.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <atomic>
#include <cstdio>
#include <utility>

#include "brick/base/check.h"
#include "brick/base/disk/sync_file_system.h"
#include "brick/store/disk/magic_link.h"
#include "brick/store/disk/xattrat.h"

namespace voldfs::store {
namespace {

thread_local Disk* bound_disk = nullptr;
std::atomic<bool> needs_scopes = false;

}  // namespace

Disk& Disk::plain() {
  static Disk* const instance = new Disk;  // never destroyed, because threads may outlive main()
  return *instance;
}

Disk& disk() {
  CHECK(bound_disk != nullptr || !needs_scopes.load());
  return bound_disk != nullptr ? *bound_disk : Disk::plain();
}
void require_disk_scopes() { needs_scopes = true; }

DiskScope::DiskScope(Disk* disk) : outer_(std::exchange(bound_disk, disk != nullptr ? disk : &Disk::plain())) {}
DiskScope::~DiskScope() { bound_disk = outer_; }

int Disk::openat(int dir, const char* path, int flags, mode_t mode) {
  return ::openat(dir, path, flags | O_NOFOLLOW, mode);
}
int Disk::mkdirat(int dir, const char* path, mode_t mode) { return ::mkdirat(dir, path, mode); }
int Disk::mknodat(int dir, const char* path, mode_t mode, dev_t device) { return ::mknodat(dir, path, mode, device); }
int Disk::symlinkat(const char* target, int dir, const char* path) { return ::symlinkat(target, dir, path); }
int Disk::unlinkat(int dir, const char* path, int flags) { return ::unlinkat(dir, path, flags); }

int Disk::linkat(int from_dir, const char* from, int to_dir, const char* to, int flags) {
  return ::linkat(from_dir, from, to_dir, to, flags);
}

int Disk::renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) {
  return ::renameat2(from_dir, from, to_dir, to, flags);
}

int Disk::fchownat(int at, const char* path, uid_t uid, gid_t gid) {
  return ::fchownat(at, path, uid, gid, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW);
}

// Here and below, EBADF means that the descriptor has O_PATH.
int Disk::fchmod(int fd, mode_t mode) {
  const int done = ::fchmod(fd, mode);
  return done == 0 || errno != EBADF ? done : ::chmod(MagicLink(fd).c_str(), mode);
}

int Disk::utimensat(int at, const char* path, const timespec* times) {
  return ::utimensat(at, path, times, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW);
}

int Disk::setxattrat(int at, const char* path, const char* name, std::span<const std::byte> value, int flags) {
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

int Disk::removexattrat(int at, const char* path, const char* name) {
  if (*path == '\0') {
    const int done = ::fremovexattr(at, name);
    return done == 0 || errno != EBADF ? done : ::removexattr(MagicLink(at).c_str(), name);
  }
  const auto by_link = [&] { return ::lremovexattr(MagicLink(at, path).c_str(), name); };
  return static_cast<int>(xattrat_or(by_link, kRemovexattrat, at, path, AT_SYMLINK_NOFOLLOW, name));
}

int Disk::set_flags(int fd, int flags) { return ::ioctl(fd, FS_IOC_SETFLAGS, &flags); }

ssize_t Disk::pread(int fd, std::span<std::byte> out, off_t offset) {
  return ::pread(fd, out.data(), out.size(), offset);
}

ssize_t Disk::pwrite(int fd, std::span<const std::byte> data, off_t offset, int flags) {
  const iovec piece{const_cast<std::byte*>(data.data()), data.size()};
  return ::pwritev2(fd, &piece, 1, offset, flags);
}

ssize_t Disk::copy_file_range(int from, off_t* from_offset, int to, off_t* to_offset, size_t size) {
  return ::copy_file_range(from, from_offset, to, to_offset, size, 0);
}

int Disk::ftruncate(int fd, off_t size) { return ::ftruncate(fd, size); }
int Disk::truncate(int fd, off_t size) { return ::truncate(MagicLink(fd).c_str(), size); }
int Disk::fallocate(int fd, int mode, off_t offset, off_t size) { return ::fallocate(fd, mode, offset, size); }

Result<void> Disk::write_all(int fd, std::span<const std::byte> data, uint64_t offset) {
  for (size_t done = 0; done < data.size();) {
    const ssize_t size = pwrite(fd, data.subspan(done), static_cast<off_t>(offset + done), 0);
    if (size < 0 && errno == EINTR) continue;
    if (size <= 0) return size < 0 ? fail_errno() : fail(EIO);
    done += static_cast<size_t>(size);
  }
  return {};
}

void Disk::store_mapped(const InodeKey&, uint64_t, std::span<const std::byte>, const std::function<void()>& change) {
  change();
}

int Disk::fsync(int fd) { return ::fsync(fd); }
int Disk::fdatasync(int fd) { return ::fdatasync(fd); }
int Disk::syncfs(int fd) { return sync_file_system(fd); }

int Disk::sync_file_range(int fd, off_t offset, off_t size, unsigned flags) {
  return ::sync_file_range(fd, offset, size, flags);
}

timespec Disk::reported_ctime(int, const char*, const timespec& own) { return own; }
bool Disk::is_replicated() const { return false; }
Result<InodeKey> Disk::key_at(int, const char*) { return fail(EOPNOTSUPP); }
Result<unique_fd> Disk::open_by_key(const InodeKey&, mode_t, int) { return fail(ESTALE); }

}  // namespace voldfs::store
