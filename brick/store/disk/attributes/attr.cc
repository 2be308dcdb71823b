#include "brick/store/disk/attributes/attr.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/attributes/keep_times.h"
#include "brick/store/disk/attributes/kept_ctime.h"
#include "brick/wire/statx.h"

namespace voldfs::store {

namespace {

// A former secondary has its mtimes from the primary's clock, and some ctimes from its own. If that was a bit behind,
// a directory's mtime would pass for one that a user has set ahead (wire::is_set_ahead).
void hide_clock_skew(struct statx& seen) {
  constexpr int64_t kSkewMax_s = 2;
  const statx_timestamp &mtime = seen.stx_mtime, &ctime = seen.stx_ctime;
  const bool is_ahead = mtime.tv_sec != ctime.tv_sec ? mtime.tv_sec > ctime.tv_sec : mtime.tv_nsec > ctime.tv_nsec;
  if (is_ahead && mtime.tv_sec - ctime.tv_sec <= kSkewMax_s) seen.stx_ctime = mtime;
}

Result<wire::Attr> statx_attr(int fd, const char* name, int flags) {
  struct statx s;
  for (;;) {
    const uint64_t ended = KeepTimes::ended();
    if (::statx(fd, name, flags | AT_SYMLINK_NOFOLLOW | AT_STATX_SYNC_AS_STAT, wire::kStatxMask, &s) < 0)
      return fail_errno();
    if (!KeepTimes::correct(s, ended)) continue;
    const timespec own{s.stx_ctime.tv_sec, s.stx_ctime.tv_nsec};
    if (const auto vouched = disk().vouch(fd, name, &own); !vouched) return fail(vouched.error());
    const timespec ctime = disk().reported_ctime(fd, name, own);
    s.stx_ctime.tv_sec = ctime.tv_sec, s.stx_ctime.tv_nsec = static_cast<uint32_t>(ctime.tv_nsec);
    if (S_ISDIR(s.stx_mode) && disk().is_replicated()) hide_clock_skew(s);
    apply_kept_ctime(fd, name, s);
    return wire::to_attr(s);
  }
}

}  // namespace

Result<wire::Attr> get_attr(int fd) { return statx_attr(fd, "", AT_EMPTY_PATH); }
Result<wire::Attr> get_attr_at(int dir, const char* name) { return statx_attr(dir, name, 0); }

wire::ObjectType type_of_mode(uint32_t mode) {
  // S_IFMT's values are DT_* shifted, as IFTODT has it.
  switch (mode & S_IFMT) {
    case S_IFIFO: return wire::ObjectType::kFifo;
    case S_IFCHR: return wire::ObjectType::kCharDevice;
    case S_IFDIR: return wire::ObjectType::kDirectory;
    case S_IFBLK: return wire::ObjectType::kBlockDevice;
    case S_IFREG: return wire::ObjectType::kFile;
    case S_IFLNK: return wire::ObjectType::kSymlink;
    case S_IFSOCK: return wire::ObjectType::kSocket;
    default: return wire::ObjectType::kNone;
  }
}

Result<int> unprotect(int fd) {
  int flags = 0;
  if (::ioctl(fd, FS_IOC_GETFLAGS, &flags) < 0) return fail_errno();
  if (auto done = protect(fd, flags & ~(FS_APPEND_FL | FS_IMMUTABLE_FL)); !done) return fail(done.error());
  return flags;
}

Result<void> protect(int fd, int flags) {
  if (disk().set_flags(fd, flags) < 0) return fail_errno();
  return {};
}

}  // namespace voldfs::store
