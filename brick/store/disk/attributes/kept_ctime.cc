#include "brick/store/disk/attributes/kept_ctime.h"

#include <spdlog/spdlog.h>
#include <sys/xattr.h>

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <tuple>

#include "brick/base/mutex.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"

namespace voldfs::store {
namespace {

// The inode's times when they were saved.
struct SavedTimes {
  int64_t ctime_s, mtime_s;
  uint32_t ctime_ns, mtime_ns;
};
static_assert(sizeof(SavedTimes) == 24);

// Keeps a release from coming between the reading of a ctime and its saving, which would hide a user's change. It is
// held across calls of the disk, so the disk's locks come after it.
Mutex<LockLevel::kUnordered>& saving_mutex(ino_t inode) {
  static std::array<Mutex<LockLevel::kUnordered>, 64> mutexes;
  return mutexes[inode % mutexes.size()];
}

std::optional<SavedTimes> read_saved_times(int at, const char* name) {
  SavedTimes saved{};
  const auto value = std::as_writable_bytes(std::span(&saved, 1));
  const auto size = *name == '\0' ? get_xattr(at, kXattrCtime, value) : get_xattr_at(at, name, kXattrCtime, value);
  return size && *size == sizeof saved ? std::optional(saved) : std::nullopt;
}

Result<void> save_times(int dir) {
  struct stat now {};
  if (::fstat(dir, &now) != 0) return fail_errno();
  const MutexLock lock(saving_mutex(now.st_ino));
  if (::fstat(dir, &now) != 0) return fail_errno();
  now.st_ctim = disk().reported_ctime(dir, "", now.st_ctim);
  const SavedTimes saved{now.st_ctim.tv_sec, now.st_mtim.tv_sec, static_cast<uint32_t>(now.st_ctim.tv_nsec),
                         static_cast<uint32_t>(now.st_mtim.tv_nsec)};
  const RootScope scope;
  const auto set = set_xattr(dir, kXattrCtime, std::as_bytes(std::span(&saved, 1)), XATTR_CREATE);
  return set || set.error().code == EEXIST ? Result<void>() : set;
}

Result<void> drop_saved_times(int dir) {
  struct stat now {};
  if (::fstat(dir, &now) != 0) return fail_errno();
  const MutexLock lock(saving_mutex(now.st_ino));
  const RootScope scope;
  const auto removed = remove_xattr(dir, kXattrCtime);
  return removed || removed.error().code == ENODATA ? Result<void>() : removed;
}

auto ordered(const statx_timestamp& time) { return std::tuple<int64_t, uint32_t>(time.tv_sec, time.tv_nsec); }

}  // namespace

void keep_ctime(int dir) {
  if (read_saved_times(dir, "")) return;
  if (const auto saved = save_times(dir); !saved) spdlog::warn("ctime_not_kept error={}", saved.error().code);
}

void release_ctime(int dir) {
  if (const auto dropped = drop_saved_times(dir); !dropped)
    spdlog::warn("ctime_not_released error={}", dropped.error().code);
}

// A ctime is saved before the change that it hides, so it is found if `seen` shows that change.
void apply_kept_ctime(int at, const char* name, struct statx& seen) {
  if (!S_ISDIR(seen.stx_mode)) return;
  const auto saved = read_saved_times(at, name);
  if (!saved) return;
  const auto mtime = ordered(seen.stx_mtime);
  auto ctime = std::tuple(saved->ctime_s, saved->ctime_ns);
  // A user's change of a name sets both times. An mtime that is ahead of the inode's ctime comes from utimensat(2).
  const bool names_changed = mtime != std::tuple(saved->mtime_s, saved->mtime_ns) && mtime <= ordered(seen.stx_ctime);
  if (names_changed) ctime = std::max(ctime, mtime);
  seen.stx_ctime.tv_sec = std::get<0>(ctime);
  seen.stx_ctime.tv_nsec = std::get<1>(ctime);
}

}  // namespace voldfs::store
