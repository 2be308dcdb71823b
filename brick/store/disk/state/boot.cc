#include "brick/store/disk/state/boot.h"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <spdlog/spdlog.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>
#include <xxhash.h>

#include <filesystem>
#include <string>
#include <fstream>

#include "brick/base/disk/sync_file_system.h"
#include "brick/base/disk/zfs.h"
#include "brick/store/disk/state/identity.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::store {
namespace {

// Since 6.8; Debian 12's headers do not have it.
constexpr unsigned kStatxMountIdUnique = 0x4000;

Id boot_of_host() {
  const auto text = read_small_file(AT_FDCWD, "/proc/sys/kernel/random/boot_id");
  const Id boot = text ? Id::parse(text->substr(0, text->find('\n'))).value_or(Id{}) : Id{};
  if (boot.is_none())
    spdlog::error("boot_id_unreadable error={}: a power failure may go unnoticed; let the brick read /proc/sys",
                  text ? EINVAL : text.error().code);
  return boot;
}

// The directory of a mounted file system in sysfs; empty: none is known.
std::string sysfs_directory(int fd) {
  btrfs_ioctl_fs_info_args btrfs{};
  if (ioctl(fd, BTRFS_IOC_FS_INFO, &btrfs) == 0) return "/sys/fs/btrfs/" + Id::from_bytes(btrfs.fsid).uuid();
  struct stat stat;
  if (fstat(fd, &stat) != 0) return "";
  const std::string number = std::to_string(major(stat.st_dev)) + ':' + std::to_string(minor(stat.st_dev));
  std::error_code error;
  const std::string device = std::filesystem::read_symlink("/sys/dev/block/" + number, error).filename();
  if (error) return "";
  const std::string ext4 = "/sys/fs/ext4/" + device;
  return std::filesystem::exists(ext4, error) ? ext4 : "/sys/fs/xfs/" + device;
}

// Each mount of a file system makes its directory in sysfs anew, with a number that none had before. The id of the
// mount itself is second best: older kernels give it again, and each mount namespace has its own.
std::string mount_text(int fd) {
  struct stat stat;
  if (const std::string path = sysfs_directory(fd); !path.empty() && ::stat(path.c_str(), &stat) == 0)
    return "sysfs/" + std::to_string(stat.st_ino);
  if (const std::string stamp = zfs_mount_stamp(fd); !stamp.empty()) return "zfs/" + stamp;
  struct statx mount {};
  statx(fd, "", AT_EMPTY_PATH, STATX_MNT_ID | kStatxMountIdUnique, &mount);
  return "mount/" + std::to_string(mount.stx_mnt_id);
}

}  // namespace

Id boot_of(int fd, Id host) {
  if (host.is_none()) host = boot_of_host();
  const std::string text = host.hex() + '/' + mount_text(fd);
  const XXH128_hash_t hash = XXH3_128bits(text.data(), text.size());
  return Id::from_bytes(&hash);
}

Id mounted_file_system_id(int fd) {
  std::string text = boot_of_host().hex() + '/' + file_system_of(fd);
  // Each subvolume of btrfs has a device number of its own. One kernel mounts no two btrfs under one UUID.
  struct statfs disk {};
  struct stat file {};
  if (fstatfs(fd, &disk) == 0 && disk.f_type != BTRFS_SUPER_MAGIC && fstat(fd, &file) == 0)
    text += '/' + std::to_string(file.st_dev);
  if (const std::string pool = zfs_pool_of(fd); !pool.empty()) text = boot_of_host().hex() + "/zfs/" + pool;
  const XXH128_hash_t hash = XXH3_128bits(text.data(), text.size());
  return Id::from_bytes(&hash);
}

bool syncs_all_names(int fd) {
  // The fsync of btrfs leaves out other files' names, and that of ZFS their attributes (zil_async_to_sync).
  struct statfs disk;
  return fstatfs(fd, &disk) == 0 && (disk.f_type == EXT4_SUPER_MAGIC || disk.f_type == XFS_SUPER_MAGIC);
}

bool is_on_btrfs(int fd) {
  struct statfs disk;
  return fstatfs(fd, &disk) == 0 && disk.f_type == BTRFS_SUPER_MAGIC;
}

bool may_have_btrfs_quota(int fd) {
  const std::string directory = sysfs_directory(fd);
  return ::access(directory.c_str(), F_OK) != 0 || ::access((directory + "/qgroups").c_str(), F_OK) == 0;
}

Result<void> sync_names(int fd) {
  if (syncs_all_names(fd) || sync_file_system(fd) == 0) return {};
  return fail_errno();
}

bool has_ordered_journal(int fd) {
  struct statfs disk {};
  if (::fstatfs(fd, &disk) != 0) return false;
  if (disk.f_type != EXT4_SUPER_MAGIC) return disk.f_type == XFS_SUPER_MAGIC;
  std::string task;
  std::ifstream(sysfs_directory(fd) + "/journal_task") >> task;
  return !task.empty() && task != "<none>";
}

}  // namespace voldfs::store
