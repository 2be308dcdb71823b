#pragma once

#include <sys/stat.h>

#include "brick/wire/types.h"

namespace voldfs::wire {

// What to ask statx(2) for.
inline constexpr unsigned kStatxMask = STATX_BASIC_STATS | STATX_BTIME;

// Its answer as the wire carries it, without flags.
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
  return out;
}

}  // namespace voldfs::wire
