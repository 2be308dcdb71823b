#include "brick/base/disk/sync_file_system.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <optional>
#include <system_error>
#include <thread>

#include "brick/base/disk/zfs.h"
#include "brick/base/mutex.h"
#include "brick/base/unique_fd.h"

namespace voldfs {
namespace {

constexpr std::chrono::milliseconds kZfsSyncPatience{20};

// To find a hole in a file that has just changed, ZFS commits the pool (zfs_dmu_offset_next_sync in zfs(4)).
bool commit_zfs_pool(int directory) {
  const unique_fd file(::openat(directory, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  return file && ::ftruncate(file.get(), 1) == 0 && ::lseek(file.get(), 0, SEEK_HOLE) >= 0;
}

// If it fails, the sync only takes longer.
void hasten_zfs_sync(const std::stop_token& stop, int directory) {
  Mutex<LockLevel::kUnordered> mutex;
  MutexLock lock(mutex);
  std::condition_variable_any never;
  while (!never.wait_for(lock, stop, kZfsSyncPatience, [&] { return stop.stop_requested(); })) {
    if (!commit_zfs_pool(directory)) return;
  }
}

}  // namespace

// syncfs(2) first writes dirty mapped pages, such as those of a brick's sessions, and waits for them. ZFS ends those
// writes only when the pool next commits, which it does every 5 s by itself (zfs_putpage).
int sync_file_system(int fd) {
  if (!is_on_zfs(fd)) return ::syncfs(fd);
  std::optional<std::jthread> hastener;
  try {
    hastener.emplace(hasten_zfs_sync, fd);
  } catch (const std::system_error&) {
    return ::syncfs(fd);
  }
  const int result = ::syncfs(fd), error = errno;
  hastener.reset();
  errno = error;
  return result;
}

}  // namespace voldfs
