#include "brick/store/disk/mapped_file.h"

#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <spdlog/spdlog.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cstring>

#include "brick/base/unique_fd.h"

namespace voldfs::store {
namespace {

constexpr char kFresh[] = "tmp/mapped";

Result<void*> map(int fd, size_t bytes, int flags) {
  void* const memory = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, flags, fd, 0);
  if (memory == MAP_FAILED) return fail_errno();
  return memory;
}

void warn_of_volatile(const char* name, Error error) {
  spdlog::warn("mapping_volatile file={} error={}: what it holds will not outlive the brick's process", name,
               error.code);
}

// Whether all of the file has blocks, and shares none with a copy of it, as `cp --reflink` makes it.
bool has_own_blocks(int fd, size_t bytes) {
  union {
    fiemap map;
    char room[sizeof(fiemap) + sizeof(fiemap_extent)];
  } next;
  for (uint64_t at = 0; at < bytes;) {
    next.map = {};
    next.map.fm_start = at, next.map.fm_length = bytes - at, next.map.fm_extent_count = 1;
    if (ioctl(fd, FS_IOC_FIEMAP, &next) != 0 || next.map.fm_mapped_extents != 1) return false;
    const fiemap_extent& extent = next.map.fm_extents[0];
    if (extent.fe_logical > at || (extent.fe_flags & FIEMAP_EXTENT_SHARED)) return false;
    at = extent.fe_logical + extent.fe_length;
  }
  return true;
}

// btrfs writes to other blocks than before, unless the file has been told not to.
bool is_written_elsewhere(int fd) {
  struct statfs disk;
  int flags = 0;
  if (fstatfs(fd, &disk) != 0 || disk.f_type != BTRFS_SUPER_MAGIC) return false;
  return ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0 || !(flags & FS_NOCOW_FL);
}

Result<void*> replace(int dot, const char* name, const void* content, size_t bytes) {
  const unique_fd fd(openat(dot, kFresh, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600));
  if (!fd) return fail_errno();
  auto memory = map_new(fd.get(), bytes);
  if (!memory) return memory;
  std::memcpy(*memory, content, bytes);
  if (renameat(dot, kFresh, dot, name) == 0) return memory;
  const Error error = Error::from_errno();
  munmap(*memory, bytes);
  return fail(error);
}

Result<void*> map_own(int dot, const char* name, size_t bytes) {
  const unique_fd known(openat(dot, name, O_RDWR | O_CLOEXEC | O_NOFOLLOW));
  struct stat stat;
  if (known && fstat(known.get(), &stat) == 0 && stat.st_size == static_cast<off_t>(bytes))
    return map_again(dot, name, known.get(), bytes);
  unlinkat(dot, name, 0);
  const unique_fd fd(openat(dot, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!fd) return fail_errno();
  return map_new(fd.get(), bytes);
}

}  // namespace

Result<void*> map_new(int fd, size_t bytes) {
  // For btrfs, which takes this only of an empty file. Others refuse the flag.
  int flags = 0;
  if (ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) ioctl(fd, FS_IOC_SETFLAGS, &(flags |= FS_NOCOW_FL));
  if (const int error = posix_fallocate(fd, 0, static_cast<off_t>(bytes)); error != 0) return fail(error);
  return map(fd, bytes, MAP_SHARED);
}

Result<void*> map_again(int dot, const char* name, int fd, size_t bytes) {
  if (has_own_blocks(fd, bytes) && !is_written_elsewhere(fd)) return map(fd, bytes, MAP_SHARED);
  auto memory = map(fd, bytes, MAP_PRIVATE);
  if (!memory) return memory;
  auto fresh = replace(dot, name, *memory, bytes);
  if (!fresh) {
    unlinkat(dot, kFresh, 0);
    unlinkat(dot, name, 0);  // what it says grows old
    warn_of_volatile(name, fresh.error());
    return memory;
  }
  munmap(*memory, bytes);
  return fresh;
}

Result<void*> map_file(int dot, const char* name, size_t bytes) {
  auto memory = map_own(dot, name, bytes);
  if (memory) return memory;
  warn_of_volatile(name, memory.error());
  return map(-1, bytes, MAP_PRIVATE | MAP_ANONYMOUS);
}

}  // namespace voldfs::store
