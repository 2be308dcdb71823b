#include "brick/replica/tree/inode_state.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include <array>
#include <climits>

#include "brick/base/encoding.h"
#include "brick/base/system_call.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/magic_link.h"

namespace voldfs::replica {
namespace {

using XattrMap = decltype(InodeState::xattrs);

constexpr uint32_t kProtectingFlags = FS_APPEND_FL | FS_IMMUTABLE_FL;
constexpr uint32_t kReplicatedFlags =
    kProtectingFlags | FS_NOATIME_FL | FS_NODUMP_FL | FS_SYNC_FL | FS_DIRSYNC_FL | FS_TOPDIR_FL;

bool is_file_or_directory(mode_t mode) { return S_ISREG(mode) || S_ISDIR(mode); }

// Returns whether the attribute is never replicated. The key and `security.evm` contain a checksum that depends on the
// inode number. The other two are aliases that XFS lists for the ACLs.
bool is_local_xattr(std::string_view name) {
  return name == store::kXattrKey || name == "security.evm" || name == "trusted.SGI_ACL_FILE" ||
         name == "trusted.SGI_ACL_DEFAULT";
}

Result<uint32_t> read_all_flags(int fd) {
  int flags = 0;
  if (::ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0 && errno != ENOTTY && errno != EOPNOTSUPP) return fail_errno();
  return static_cast<uint32_t>(flags);
}

Result<XattrMap> read_xattr_map(int fd) {
  const auto names = store::list_xattrs(fd);
  if (!names) return fail(names.error());
  XattrMap xattrs;
  for (size_t at = 0; at < names->size();) {
    std::string name(names->c_str() + at);
    at += name.size() + 1;
    if (is_local_xattr(name)) continue;
    const auto value = store::read_xattr(fd, name.c_str());
    if (value) xattrs.emplace(std::move(name), encoding::as_text(*value));
    else if (value.error().code != ENODATA) return fail(value.error());
  }
  return xattrs;
}

// Removes and shrinks attributes before it adds or grows any, because ext4 has only one block for all attributes of an
// inode.
Result<void> write_xattr_map(int fd, const XattrMap& wanted) {
  const auto present = read_xattr_map(fd);
  if (!present) return fail(present.error());
  store::Disk& disk = store::Disk::plain();
  for (const auto& [name, value] : *present)
    if (!wanted.contains(name) && !store::is_host_xattr(name) && disk.removexattrat(fd, "", name.c_str()) != 0)
      return fail_errno();
  for (const bool growing : {false, true}) {
    for (const auto& [name, value] : wanted) {
      const auto old = present->find(name);
      const bool grows = old == present->end() || value.size() > old->second.size();
      if (grows != growing || (!grows && old->second == value) || store::is_host_xattr(name)) continue;
      if (disk.setxattrat(fd, "", name.c_str(), std::as_bytes(std::span(value)), 0) != 0) return fail_errno();
    }
  }
  return {};
}

void put_sized_text(std::vector<std::byte>& out, std::string_view text) {
  encoding::put(out, static_cast<uint32_t>(text.size()));
  encoding::put_text(out, text);
}

bool take_sized_text(std::span<const std::byte>& in, std::string& text) {
  uint32_t size = 0;
  return encoding::take(in, size) && encoding::take_text(in, size, text);
}

}  // namespace

Timestamp time_of_day() {
  timespec now{};
  ::clock_gettime(CLOCK_REALTIME, &now);
  return {now.tv_sec, now.tv_nsec};
}

Result<InodeStat> read_stat(int fd) {
  struct stat stat {};
  if (::fstat(fd, &stat) != 0) return fail_errno();
  return InodeStat{.mode = stat.st_mode,
                   .uid = stat.st_uid,
                   .gid = stat.st_gid,
                   .links = static_cast<uint32_t>(S_ISDIR(stat.st_mode) && stat.st_nlink != 0 ? 1 : stat.st_nlink),
                   .size = S_ISREG(stat.st_mode) ? static_cast<uint64_t>(stat.st_size) : 0,
                   .rdev = stat.st_rdev,
                   .mtime = {stat.st_mtim.tv_sec, stat.st_mtim.tv_nsec},
                   .atime = {stat.st_atim.tv_sec, stat.st_atim.tv_nsec}};
}

Result<Timestamp> read_ctime(int fd) {
  struct stat stat {};
  if (::fstat(fd, &stat) != 0) return fail_errno();
  return Timestamp{stat.st_ctim.tv_sec, stat.st_ctim.tv_nsec};
}

Result<uint32_t> read_flags(int fd) {
  return read_all_flags(fd).map([](uint32_t flags) { return flags & kReplicatedFlags; });
}

Result<InodeState> read_state(int fd) {
  const auto stat = read_stat(fd);
  if (!stat) return fail(stat.error());
  const auto flags = is_file_or_directory(stat->mode) ? read_flags(fd) : Result<uint32_t>(0);
  if (!flags) return fail(flags.error());
  auto xattrs = read_xattr_map(fd);
  if (!xattrs) return fail(xattrs.error());
  InodeState state{*stat, *flags, {}, std::move(*xattrs)};
  if (S_ISLNK(stat->mode)) {
    std::array<char, PATH_MAX> target{};
    const ssize_t size = ::readlinkat(fd, "", target.data(), target.size());
    if (size < 0) return fail_errno();
    state.target.assign(target.data(), static_cast<size_t>(size));
  }
  return state;
}

InodeState without_host_xattrs(InodeState state) {
  std::erase_if(state.xattrs, [](const auto& each) { return store::is_host_xattr(each.first); });
  return state;
}

std::string first_difference(const InodeState& one, const InodeState& other) {
  if ((one.stat.mode ^ other.stat.mode) & S_IFMT) return "type";
  if (one.stat.rdev != other.stat.rdev) return "device number";
  if (one.target != other.target) return "target";
  if (one.stat.size != other.stat.size) return "size";
  if (one.stat.uid != other.stat.uid || one.stat.gid != other.stat.gid) return "owner";
  if (one.stat.mode != other.stat.mode) return "mode";
  if (one.flags != other.flags) return "flags";
  if (one.xattrs != other.xattrs && without_host_xattrs(one).xattrs != without_host_xattrs(other).xattrs)
    return "extended attributes";
  return one.stat.mtime != other.stat.mtime ? "mtime" : "";
}

Result<void> write_stat(int fd, const InodeStat& present, const InodeStat& wanted, bool with_atime) {
  const store::RootScope root;
  store::Disk& disk = store::Disk::plain();
  const bool changes_owner = present.uid != wanted.uid || present.gid != wanted.gid;
  if (changes_owner && disk.fchown(fd, wanted.uid, wanted.gid) != 0) return fail_errno();
  const bool needs_mode = present.mode != wanted.mode || (changes_owner && (wanted.mode & (S_ISUID | S_ISGID)));
  if (needs_mode && !S_ISLNK(present.mode) && disk.fchmod(fd, wanted.mode & ALLPERMS) != 0) return fail_errno();
  if (!with_atime && present.mtime == wanted.mtime) return {};
  const std::array<timespec, 2> times{{{wanted.atime.seconds, with_atime ? wanted.atime.nanoseconds : UTIME_OMIT},
                                       {wanted.mtime.seconds, wanted.mtime.nanoseconds}}};
  return call_result(disk.futimens(fd, times.data()));
}

Result<void> write_flags(int fd, uint32_t flags) {
  const auto present = read_all_flags(fd);
  if (!present) return fail(present.error());
  const uint32_t wanted = (*present & ~kReplicatedFlags) | (flags & kReplicatedFlags);
  if (wanted == *present) return {};
  return call_result(store::Disk::plain().set_flags(fd, static_cast<int>(wanted)));
}

// The order of the steps matters, because changing the owner clears capabilities, and setting an ACL changes the mode.
Result<void> write_state(int fd, const InodeState& wanted) {
  const store::RootScope root;
  auto present = read_stat(fd);
  if (!present) return fail(present.error());
  const bool has_flags = is_file_or_directory(present->mode);
  if (has_flags) {
    if (auto lifted = write_flags(fd, wanted.flags & ~kProtectingFlags); !lifted) return lifted;
  }
  const bool changes_owner = present->uid != wanted.stat.uid || present->gid != wanted.stat.gid;
  if (changes_owner && store::Disk::plain().fchown(fd, wanted.stat.uid, wanted.stat.gid) != 0) return fail_errno();
  if (auto written = write_xattr_map(fd, wanted.xattrs); !written) return written;
  present = read_stat(fd);
  if (!present) return fail(present.error());
  if (auto written = write_stat(fd, *present, wanted.stat, true); !written) return written;
  return has_flags && (wanted.flags & kProtectingFlags) ? write_flags(fd, wanted.flags) : Result<void>();
}

Result<unique_fd> make_inode(int dir, const char* name, const InodeStat& stat, const std::string& target) {
  const store::RootScope root;
  // The set-id bits are set later, once the inode has its owner.
  const mode_t permissions = stat.mode & (ACCESSPERMS | S_ISVTX);
  if (S_ISREG(stat.mode)) return open_result(::openat(dir, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, permissions));
  const int made = S_ISDIR(stat.mode)   ? ::mkdirat(dir, name, permissions)
                   : S_ISLNK(stat.mode) ? ::symlinkat(target.c_str(), dir, name)
                                        : ::mknodat(dir, name, (stat.mode & S_IFMT) | permissions, stat.rdev);
  if (made != 0) return fail_errno();
  return open_result(::openat(dir, name, (S_ISDIR(stat.mode) ? O_DIRECTORY : O_PATH) | O_NOFOLLOW | O_CLOEXEC));
}

Result<unique_fd> open_entry(int dir, const char* name) {
  auto fd = open_result(*name == '\0' ? ::fcntl(dir, F_DUPFD_CLOEXEC, 0)
                                      : ::openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return fd;
  const auto stat = read_stat(fd->get());
  if (!stat) return fail(stat.error());
  if (!is_file_or_directory(stat->mode)) return fd;
  return open_result(::open(store::MagicLink(fd->get()).c_str(), O_RDONLY | O_NOATIME | O_CLOEXEC));
}

Result<void> while_unprotected(int fd, const std::function<Result<void>()>& change) {
  struct statx stat {};
  if (::statx(fd, "", AT_EMPTY_PATH, 0, &stat) != 0) return fail_errno();
  if (!(stat.stx_attributes & (STATX_ATTR_APPEND | STATX_ATTR_IMMUTABLE))) return change();
  const auto inode = open_entry(fd, "");
  if (!inode) return fail(inode.error());
  const auto flags = read_flags(inode->get());
  if (!flags) return fail(flags.error());
  if (auto lifted = write_flags(inode->get(), *flags & ~kProtectingFlags); !lifted) return lifted;
  const auto changed = change();
  const auto restored = write_flags(inode->get(), *flags);
  return changed ? restored : changed;
}

void encode_state(const InodeState& state, std::vector<std::byte>& append_to) {
  encoding::put(append_to, state.stat);
  encoding::put(append_to, state.flags);
  encoding::put(append_to, static_cast<uint32_t>(state.xattrs.size()));
  put_sized_text(append_to, state.target);
  for (const auto& [name, value] : state.xattrs) {
    put_sized_text(append_to, name);
    put_sized_text(append_to, value);
  }
}

Result<InodeState> take_state(std::span<const std::byte>& bytes) {
  InodeState state;
  uint32_t count = 0;
  if (!encoding::take(bytes, state.stat) || !encoding::take(bytes, state.flags) || !encoding::take(bytes, count) ||
      !take_sized_text(bytes, state.target)) {
    return fail(EBADMSG);
  }
  for (; count > 0; --count) {
    std::string name, value;
    if (!take_sized_text(bytes, name) || !take_sized_text(bytes, value)) return fail(EBADMSG);
    if (is_local_xattr(name) || name.find('\0') != std::string::npos) return fail(EBADMSG);
    state.xattrs.emplace(std::move(name), std::move(value));
  }
  return state;
}

}  // namespace voldfs::replica
