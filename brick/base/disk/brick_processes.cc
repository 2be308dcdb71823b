#include "brick/base/disk/brick_processes.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <fstream>

#include "brick/base/disk/mount_entry.h"

namespace voldfs {

namespace {

// As the kernel's table of locks has it, proc(5).
std::string place_of(unsigned device_major, unsigned device_minor, uint64_t inode) {
  char text[64];
  std::snprintf(text, sizeof text, "%02x:%02x:%llu", device_major, device_minor,
                static_cast<unsigned long long>(inode));
  return text;
}

// The same of a file on btrfs, whose subvolumes each have a device of their own for stat(2). The table has that of the
// file system, as /proc/PID/mountinfo does: "36 35 0:32 / /mnt ...". Empty: it is on another one.
std::string place_on_btrfs(const std::string& file, uint64_t inode) {
  struct statfs fs {};
  struct statx mount {};
  if (::statfs(file.c_str(), &fs) != 0 || fs.f_type != BTRFS_SUPER_MAGIC ||
      ::statx(AT_FDCWD, file.c_str(), 0, STATX_MNT_ID, &mount) != 0)
    return "";
  std::ifstream mounts("/proc/thread-self/mountinfo");
  const auto entry = find_mount_entry(mounts, mount.stx_mnt_id);
  return entry ? place_of(major(entry->number), minor(entry->number), inode) : "";
}

}  // namespace

// proc(5): "1: FLOCK  ADVISORY  WRITE 4711 08:02:12345 0 EOF", device in hexadecimal. A READ lock is voldcheck's.
BrickProcesses BrickProcesses::look() {
  BrickProcesses locks;
  std::ifstream file("/proc/locks");
  for (std::string line; std::getline(file, line);) {
    if (line.find("FLOCK") == std::string::npos || line.find("->") != std::string::npos) continue;
    char place[64];
    int pid = 0;
    if (std::sscanf(line.c_str(), "%*[^:]: %*s %*s WRITE %d %63s", &pid, place) == 2 && pid > 0)
      locks.holders_.emplace(place, pid);
  }
  return locks;
}

std::optional<pid_t> BrickProcesses::process_of_brick(const std::string& brick_path) const {
  const std::string lock = brick_path + "/.voldfs/lock";
  struct stat st {};
  if (::stat(lock.c_str(), &st) != 0) return std::nullopt;
  const auto found = holders_.find(place_of(major(st.st_dev), minor(st.st_dev), st.st_ino));
  if (found != holders_.end()) return found->second;
  // Files of several subvolumes may have that number: of those that are locked, which is this one its process has
  // written into it.
  const auto [begin, end] = holders_.equal_range(place_on_btrfs(lock, st.st_ino));
  pid_t server = 0;
  std::ifstream(lock) >> server;
  const bool is_held = std::any_of(begin, end, [&](const auto& holder) { return holder.second == server; });
  return is_held ? std::optional(server) : std::nullopt;
}

std::optional<pid_t> process_of_brick(const std::string& brick_path) {
  return BrickProcesses::look().process_of_brick(brick_path);
}

}  // namespace voldfs
