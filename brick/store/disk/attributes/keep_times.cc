#include "brick/store/disk/attributes/keep_times.h"

#include <spdlog/spdlog.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <atomic>
#include <mutex>
#include <vector>

#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/attributes/kept_ctime.h"

namespace voldfs::store {
namespace {

std::mutex mutex;                         // a leaf
std::vector<const KeepTimes*> under_way;  // guarded by mutex; the oldest first
std::atomic<uint64_t> ended_count = 0;    // changed under mutex

}  // namespace

KeepTimes::KeepTimes(int dir) : dir_(dir) {
  known_ = dir >= 0 && fstat(dir, &before_) == 0;
  if (!known_) return;
  keep_ctime(dir);
  std::lock_guard lock(mutex);
  under_way.push_back(this);
}

KeepTimes::~KeepTimes() {
  if (!known_) return;
  const timespec times[2] = {{0, UTIME_OMIT}, before_.st_mtim};
  if (disk().futimens(dir_, times) != 0) spdlog::warn("directory_times_changed error={}", errno);
  std::lock_guard lock(mutex);
  std::erase(under_way, this);
  ++ended_count;
}

uint64_t KeepTimes::ended() { return ended_count.load(); }

bool KeepTimes::is_of(const struct statx& seen) const {
  return before_.st_ino == seen.stx_ino && before_.st_dev == makedev(seen.stx_dev_major, seen.stx_dev_minor);
}

bool KeepTimes::correct(struct statx& seen, uint64_t ended_before) {
  if (!S_ISDIR(seen.stx_mode)) return true;
  std::lock_guard lock(mutex);
  const auto keeper = std::ranges::find_if(under_way, [&](const KeepTimes* each) { return each->is_of(seen); });
  if (keeper == under_way.end()) return ended_count.load() == ended_before;
  const timespec& kept = (*keeper)->before_.st_mtim;
  seen.stx_mtime.tv_sec = kept.tv_sec, seen.stx_mtime.tv_nsec = static_cast<uint32_t>(kept.tv_nsec);
  return true;
}

}  // namespace voldfs::store
