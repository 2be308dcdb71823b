#include "tools/csi/node/mounts.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <fstream>

#include "fuse/daemon/mount_table.h"
#include "tools/csi/node/child.h"

namespace voldfs::csi {
namespace {

constexpr mode_t kTargetMode = 0750;
constexpr unsigned kMoveMountBeneath = 0x200;  // MOVE_MOUNT_BENEATH, since Linux 6.5

// As the kernel writes a source into mountinfo (fs/proc_namespace.c, mangle). Ids have no control characters.
std::string mangled(const std::string& text) {
  std::string out;
  for (const char letter : text)
    out += letter == ' ' ? "\\040" : letter == '#' ? "\\043" : letter == '\\' ? "\\134" : std::string(1, letter);
  return out;
}

mount_attr attributes_for(unsigned long flags) {
  mount_attr attributes{
      .attr_set = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV, .attr_clr = 0, .propagation = MS_PRIVATE, .userns_fd = 0};
  const auto add = [&](unsigned long flag, uint64_t attribute) {
    attributes.attr_set |= (flags & flag) != 0 ? attribute : 0;
  };
  add(MS_RDONLY, MOUNT_ATTR_RDONLY);
  add(MS_NOEXEC, MOUNT_ATTR_NOEXEC);
  add(MS_NOSYMFOLLOW, MOUNT_ATTR_NOSYMFOLLOW);
  add(MS_NODIRATIME, MOUNT_ATTR_NODIRATIME);
  if ((flags & (MS_NOATIME | MS_STRICTATIME)) == 0) return attributes;
  attributes.attr_clr = MOUNT_ATTR__ATIME;
  attributes.attr_set |= (flags & MS_STRICTATIME) != 0 ? MOUNT_ATTR_STRICTATIME : MOUNT_ATTR_NOATIME;
  return attributes;
}

// In a child. Fails if the daemon has unmounted itself since we looked, which would leave the node's own directory.
int open_staged(const Staging& staging, int flags) {
  const int root = ::open(staging.directory.c_str(), flags);
  struct statx found {};
  if (root < 0 || ::statx(root, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE, &found) < 0) return -1;
  if (makedev(found.stx_dev_major, found.stx_dev_minor) == staging.device) return root;
  errno = ENOTCONN;
  return -1;
}

// `placement` has flags of move_mount(2).
Result<void> attach_bind(const Staging& from, const std::string& path, const std::string& target, unsigned long flags,
                         unsigned placement, const Deadline& deadline) {
  mount_attr attributes = attributes_for(flags);
  return run_in_child(deadline, [&] {
    int source = open_staged(from, O_PATH);
    const open_how how{.flags = O_PATH, .mode = 0, .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV};
    if (source >= 0 && !path.empty())
      source = static_cast<int>(::syscall(SYS_openat2, source, path.c_str(), &how, sizeof how));
    struct statx found {};
    if (source < 0 || ::statx(source, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE, &found) < 0) return errno;
    const int made =
        S_ISDIR(found.stx_mode) ? ::mkdir(target.c_str(), kTargetMode) : ::mknod(target.c_str(), S_IFREG | S_IRUSR, 0);
    if (made < 0 && errno != EEXIST) return errno;
    const int tree = ::open_tree(source, "", AT_EMPTY_PATH | OPEN_TREE_CLONE);
    if (tree < 0 || ::mount_setattr(tree, "", AT_EMPTY_PATH, &attributes, sizeof attributes) < 0) return errno;
    return ::move_mount(tree, "", AT_FDCWD, target.c_str(), MOVE_MOUNT_F_EMPTY_PATH | placement) < 0 ? errno : 0;
  });
}

}  // namespace

Result<std::optional<MountEntry>> top_mount(const std::string& directory) {
  const auto top = fuse::mount_on(directory.c_str());
  if (!top) return std::nullopt;
  std::ifstream table("/proc/self/mountinfo");
  auto entry = find_mount_entry(table, top->id);
  if (!entry || entry->number != top->device) return fail(EAGAIN);  // it has just gone, or the table is unreadable
  return entry;
}

Result<bool> propagates_mounts(const std::string& directory) {
  struct statx found {};
  if (::statx(AT_FDCWD, directory.c_str(), 0, STATX_MNT_ID, &found) < 0) return fail_errno();
  std::ifstream table("/proc/self/mountinfo");
  for (std::string line; std::getline(table, line);)
    if (line.starts_with(std::to_string(found.stx_mnt_id) + " ")) return line.find(" shared:") != std::string::npos;
  return fail(ENOENT);
}

bool is_mount_of(const MountEntry& mount, const ClaimId& id) {
  const size_t begin = mount.device.find(":/"), end = mount.device.find('/', begin + 2);
  if (mount.type != "fuse.voldfs" || begin == std::string::npos || end == std::string::npos) return false;
  const std::string path = mount.device.substr(end + 1);
  return (path == mangled(id.path) || path == mangled(id.without_suffix().value_or(id).path)) &&
         (Id::parse(id.volume) || mount.device.substr(begin + 2, end - begin - 2) == id.volume);
}

bool is_mount_of(const MountEntry& mount, const ClaimId& id, const std::string& source) {
  return is_mount_of(mount, id) && mount.device.starts_with(source + "/");
}

Result<uint64_t> root_inode(const Staging& staging, const Deadline& deadline) {
  return ask_in_child<uint64_t>(deadline, [&](uint64_t& into) {
    const int root = open_staged(staging, O_PATH);
    struct statx found {};
    if (root < 0 || ::statx(root, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &found) < 0) return errno;
    into = found.stx_ino;
    return 0;
  });
}

Result<void> bind_mount(const Staging& from, const std::string& path, const std::string& target, unsigned long flags,
                        const Deadline& deadline) {
  return attach_bind(from, path, target, flags, 0, deadline);
}

Result<void> replace_mount(const Staging& from, const std::string& target, unsigned long flags,
                           const Deadline& deadline) {
  const auto beneath = attach_bind(from, "", target, flags, kMoveMountBeneath, deadline);
  if (beneath == fail(EINVAL)) return bind_mount(from, "", target, flags, deadline);
  return beneath.and_then([&] { return unmount_top(target, deadline); });
}

// Detached, because a process of the host that has strayed into it must not hold up the pod's end.
Result<void> unmount_top(const std::string& directory, const Deadline& deadline) {
  return run_in_child(deadline,
                      [&] { return ::umount2(directory.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) < 0 ? errno : 0; });
}

Result<bool> unmount_layers(const std::string& directory, const ClaimId& id, const Deadline& deadline) {
  for (;;) {
    const auto top = top_mount(directory);
    if (!top) return fail(top.error());
    if (!*top || !is_mount_of(**top, id)) return !*top;
    const auto done = unmount_top(directory, deadline);
    if (!done) return fail(done.error());
  }
}

Result<void> set_root_group(const Staging& staging, gid_t group, const Deadline& deadline) {
  constexpr mode_t kOfGroup = S_ISGID | S_IRWXG;
  return run_in_child(deadline, [&] {
    const int root = open_staged(staging, O_RDONLY | O_DIRECTORY);
    struct stat found {};
    if (root < 0 || ::fstat(root, &found) < 0) return errno;
    if (found.st_gid == group && (found.st_mode & kOfGroup) == kOfGroup) return 0;
    if (::fchown(root, static_cast<uid_t>(-1), group) < 0) return errno;
    return ::fchmod(root, (found.st_mode & ALLPERMS) | kOfGroup) < 0 ? errno : 0;
  });
}

}  // namespace voldfs::csi
