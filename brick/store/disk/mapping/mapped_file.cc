#include "brick/store/disk/mapping/mapped_file.h"

#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <spdlog/spdlog.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <vector>

#include "brick/base/unique_fd.h"
#include "brick/store/disk/state/boot.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/mapping/store_fault.h"
#include "brick/store/disk/space/write_room.h"

namespace voldfs::store {
namespace {

constexpr char kFresh[] = "tmp/mapped";
constexpr char kFreshLocal[] = "mapped.new";  // replicas share tmp/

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
    // In a preallocated file with dirty pages, btrfs may report an extent that ends before the range.
    if (is_on_btrfs(fd)) next.map.fm_flags = FIEMAP_FLAG_SYNC;
    if (ioctl(fd, FS_IOC_FIEMAP, &next) != 0 || next.map.fm_mapped_extents != 1) return false;
    const fiemap_extent& extent = next.map.fm_extents[0];
    if (extent.fe_logical > at || (extent.fe_flags & FIEMAP_EXTENT_SHARED)) return false;
    if (extent.fe_logical + extent.fe_length <= at) return false;
    at = extent.fe_logical + extent.fe_length;
  }
  return true;
}

// btrfs writes to other blocks than before, unless the file has been told not to.
bool is_written_elsewhere(int fd) {
  int flags = 0;
  if (!is_on_btrfs(fd)) return false;
  return ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0 || !(flags & FS_NOCOW_FL);
}

Result<void*> allocate_and_map(int fd, size_t bytes) {
  disable_copy_on_write(fd, disk());
  if (disk().fallocate(fd, 0, 0, static_cast<off_t>(bytes)) != 0) {
    if (errno != EOPNOTSUPP) return fail_errno();
    if (const auto zeroed = disk().write_all(fd, std::vector<std::byte>(bytes), 0); !zeroed)
      return fail(zeroed.error());
  }
  return map(fd, bytes, MAP_SHARED);
}

Result<void*> guarded(int dot, const char* name, Result<void*> shared, size_t bytes) {
  const auto is_guarded = shared && is_on_btrfs(dot) ? guard_mapping(dot, name, *shared, bytes) : Result<void>();
  if (is_guarded) return shared;
  munmap(*shared, bytes);
  return fail(is_guarded.error());
}

Result<void*> replace(int dot, const char* name, const char* fresh, std::span<const std::byte> content) {
  const unique_fd fd(disk().openat(dot, fresh, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600));
  if (!fd) return fail_errno();
  auto memory = allocate_and_map(fd.get(), content.size());
  if (!memory) return memory;
  const auto written = disk().write_all(fd.get(), content, 0);
  if (written && disk().renameat(dot, fresh, dot, name) == 0) return memory;
  const Error error = written ? Error::from_errno() : written.error();
  munmap(*memory, content.size());
  return fail(error);
}

Result<void*> map_or_replace(int dot, const char* name, const char* fresh, int fd, size_t bytes) {
  if (has_own_blocks(fd, bytes) && !is_written_elsewhere(fd))
    return guarded(dot, name, map(fd, bytes, MAP_SHARED), bytes);
  auto memory = map(fd, bytes, MAP_PRIVATE);
  if (!memory) return memory;
  auto replaced = replace(dot, name, fresh, {static_cast<const std::byte*>(*memory), bytes});
  if (!replaced) {
    remove_leftover(dot, fresh);
    remove_leftover(dot, name);  // what it says grows old
    warn_of_volatile(name, replaced.error());
    return memory;
  }
  munmap(*memory, bytes);
  return guarded(dot, name, replaced, bytes);
}

Result<void*> map_own(int dot, const char* name, const char* fresh, size_t bytes) {
  const unique_fd known(openat(dot, name, O_RDWR | O_CLOEXEC | O_NOFOLLOW));
  struct stat stat;
  if (known && fstat(known.get(), &stat) == 0 && stat.st_size == static_cast<off_t>(bytes))
    return map_or_replace(dot, name, fresh, known.get(), bytes);
  remove_leftover(dot, name);
  const unique_fd fd(disk().openat(dot, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!fd) return fail_errno();
  return map_new(dot, name, fd.get(), bytes);
}

Result<void*> map_own_or_volatile(int dot, const char* name, const char* fresh, size_t bytes) {
  auto memory = map_own(dot, name, fresh, bytes);
  if (memory) return memory;
  remove_leftover(dot, name);  // or a MappedWriter would take the memory for its mapping
  warn_of_volatile(name, memory.error());
  return map(-1, bytes, MAP_PRIVATE | MAP_ANONYMOUS);
}

}  // namespace

Result<void*> map_new(int dot, const char* name, int fd, size_t bytes) {
  return guarded(dot, name, allocate_and_map(fd, bytes), bytes);
}

Result<void*> map_again(int dot, const char* name, int fd, size_t bytes) {
  return map_or_replace(dot, name, kFresh, fd, bytes);
}

Result<void*> map_file(int dot, const char* name, size_t bytes) {
  return map_own_or_volatile(dot, name, kFresh, bytes);
}

Result<void*> map_local_file(int dot, const char* name, size_t bytes) {
  const DiskScope local(nullptr);
  return map_own_or_volatile(dot, name, kFreshLocal, bytes);
}

void unmap_file(void* memory, size_t bytes) {
  unguard_mapping(memory);
  munmap(memory, bytes);
}

}  // namespace voldfs::store
