#include "brick/store/disk/calls/disk.h"

#include <spdlog/spdlog.h>

#include <atomic>
#include <utility>

#include "brick/base/check.h"
#include "brick/store/disk/calls/plain_disk.h"

namespace voldfs::store {
namespace {

thread_local Disk* bound_disk = nullptr;
std::atomic<bool> needs_scopes = false;

}  // namespace

Disk& Disk::plain() {
  static Disk* const instance = new PlainDisk;  // never destroyed, because threads may outlive main()
  return *instance;
}

Disk& disk() {
  CHECK(bound_disk != nullptr || !needs_scopes.load());
  return bound_disk != nullptr ? *bound_disk : Disk::plain();
}
void require_disk_scopes() { needs_scopes = true; }

DiskScope::DiskScope(Disk* disk) : outer_(std::exchange(bound_disk, disk != nullptr ? disk : &Disk::plain())) {}
DiskScope::~DiskScope() { bound_disk = outer_; }

Result<void> Disk::write_all(int fd, std::span<const std::byte> data, uint64_t offset) {
  for (size_t done = 0; done < data.size();) {
    const ssize_t size = pwrite(fd, data.subspan(done), static_cast<off_t>(offset + done), 0);
    if (size < 0 && errno == EINTR) continue;
    if (size <= 0) return size < 0 ? fail_errno() : fail(EIO);
    done += static_cast<size_t>(size);
  }
  return {};
}

void remove_leftover(int dir, const char* path, int flags) {
  const int before = errno;  // The caller may be about to report it.
  if (disk().unlinkat(dir, path, flags) != 0 && errno != ENOENT)
    spdlog::debug("leftover_stays name={:?} error={}", path, errno);
  errno = before;
}

}  // namespace voldfs::store
