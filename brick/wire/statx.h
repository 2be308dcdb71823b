#pragma once

#include <sys/stat.h>

#include <array>
#include <tuple>

#include "brick/base/result.h"
#include "brick/wire/ops.h"
#include "brick/wire/types.h"

namespace voldfs::wire {

// What to ask statx(2) for.
inline constexpr unsigned kStatxMask = STATX_BASIC_STATS | STATX_BTIME;

// Its answer as the wire carries it; of the flags kAttrProtected alone.
inline Attr to_attr(const struct statx& s) {
  Attr out{};
  out.size = s.stx_size, out.blocks = s.stx_blocks;
  out.atime = s.stx_atime.tv_sec, out.atime_ns = s.stx_atime.tv_nsec;
  out.mtime = s.stx_mtime.tv_sec, out.mtime_ns = s.stx_mtime.tv_nsec;
  out.ctime = s.stx_ctime.tv_sec, out.ctime_ns = s.stx_ctime.tv_nsec;
  if (s.stx_mask & STATX_BTIME) out.btime = s.stx_btime.tv_sec, out.btime_ns = s.stx_btime.tv_nsec;
  out.mode = s.stx_mode, out.nlink = s.stx_nlink, out.uid = s.stx_uid, out.gid = s.stx_gid;
  out.rdev = static_cast<uint64_t>(s.stx_rdev_major) << 32 | s.stx_rdev_minor;
  out.blksize = s.stx_blksize;
  if (s.stx_attributes & (STATX_ATTR_IMMUTABLE | STATX_ATTR_APPEND)) out.flags = kAttrProtected;
  return out;
}

// Only a user can set a time of modification ahead of the change that it came with; a directory's he sets on all
// bricks.
inline bool is_set_ahead(const Attr& attr) {
  return std::tie(attr.ctime, attr.ctime_ns) < std::tie(attr.mtime, attr.mtime_ns);
}

inline constexpr uint32_t kSetOwners = kSetUid | kSetGid;
inline constexpr uint32_t kSetTimes = kSetAtime | kSetMtime | kSetAtimeNow | kSetMtimeNow;

// The times of a kSetattr as utimensat(2) takes them. `valid`: kSet*. EINVAL: nanoseconds that make a second, among
// which UTIME_NOW and UTIME_OMIT could hide.
inline Result<std::array<timespec, 2>> to_times(const Attr& attr, uint32_t valid) {
  constexpr uint32_t kSecond_ns = 1'000'000'000;
  if (attr.atime_ns >= kSecond_ns || attr.mtime_ns >= kSecond_ns) return fail(EINVAL);
  const auto wanted = [valid](uint32_t set, uint32_t now, int64_t seconds, uint32_t nanoseconds) -> timespec {
    if (valid & now) return {0, UTIME_NOW};
    if (valid & set) return {seconds, static_cast<long>(nanoseconds)};
    return {0, UTIME_OMIT};
  };
  return std::array{wanted(kSetAtime, kSetAtimeNow, attr.atime, attr.atime_ns),
                    wanted(kSetMtime, kSetMtimeNow, attr.mtime, attr.mtime_ns)};
}

}  // namespace voldfs::wire
