#include "mgmt/host/brick_room.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <filesystem>
#include <map>

#include "brick/base/clock.h"
#include "brick/base/disk/listing.h"
#include "brick/base/disk/mount_entry.h"
#include "brick/base/unique_fd.h"
#include "mgmt/host/brick_path.h"
#include "mgmt/host/hung_disks.h"

namespace voldfs::mgmt {

namespace {

constexpr int64_t kMeasureMs = 1000;
constexpr uint64_t kStatBlockBytes = 512;
constexpr uint64_t kEmptyFreePercent = 90;  // the rest of a new file system is metadata and root's reserve

struct Usage {
  uint64_t bytes = 0;
  bool is_whole = true;
};

// Sums up the files below a brick's root, and of its `.voldfs` only the snapshots, until `until_ms`.
Usage usage_of(const std::string& brick, int64_t until_ms) {
  Usage usage;
  usage.is_whole = walk_tree(AT_FDCWD, (brick + "/.").c_str(), [&](const WalkedEntry& entry) {
    if (entry.path.starts_with("/.voldfs/") && !entry.path.starts_with("/.voldfs/past")) return Walk::kSkipBelow;
    struct stat st {};
    if (entry.type == DT_REG && ::fstatat(entry.dir, entry.name, &st, AT_SYMLINK_NOFOLLOW) == 0)
      usage.bytes += static_cast<uint64_t>(st.st_blocks) * kStatBlockBytes / std::max<uint64_t>(st.st_nlink, 1);
    return boottime_ms() > until_ms ? Walk::kStop : Walk::kGoOn;
  });
  return usage;  // a lower bound if a directory cannot be read
}

// Whether the brick is the mount point of a disk, or the only directory in it.
bool has_own_disk(const std::string& brick, const std::string& mount_point) {
  if (brick == mount_point) return true;
  std::error_code error;
  for (std::filesystem::directory_iterator at(mount_point, error); !error && at != end(at); at.increment(error)) {
    if (at->path() != brick && at->path().filename() != "lost+found") return false;
  }
  return !error;
}

// Returns whether the directory is on xfs, or on a btrfs that is not set to compress it.
bool is_uncompressed_with_reflinks(const std::string& path) {
  const unique_fd directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  const auto mount = directory ? mount_entry_of(directory.get()) : std::nullopt;
  if (!mount || mount->type != "btrfs") return mount && mount->type == "xfs";
  int flags = 0;
  return mount->options.find("compress") == std::string::npos &&
         ::ioctl(directory.get(), FS_IOC_GETFLAGS, &flags) == 0 && (flags & FS_COMPR_FL) == 0;
}

std::string mebibytes_text(uint64_t bytes) { return std::to_string(bytes >> 20U) + " MiB"; }

}  // namespace

nlohmann::json measure_bricks(const nlohmann::json& bricks) {
  std::vector<std::string> paths;
  for (const nlohmann::json& brick : bricks) paths.push_back(brick.at("path"));
  const std::set<std::string> hung = find_hung(paths);
  const int64_t until_ms = boottime_ms() + kMeasureMs;
  nlohmann::json measured = nlohmann::json::object();
  for (const nlohmann::json& brick : bricks) {
    const std::string path = brick.at("path");
    if (hung.contains(path)) continue;
    const std::string mount_point = mount_point_of(path);
    struct stat st {};
    struct statvfs space {};
    if (::stat(mount_point.c_str(), &st) != 0 || ::statvfs(mount_point.c_str(), &space) != 0) continue;
    Usage usage = brick.at("leaving").get<bool>() ? usage_of(path, until_ms) : Usage{};
    if (!usage.is_whole && has_own_disk(path, mount_point))
      usage.bytes = std::max(usage.bytes, uint64_t{space.f_blocks - space.f_bfree} * space.f_frsize);
    measured[path] = {{"device", uint64_t{st.st_dev}},
                      {"total", uint64_t{space.f_blocks} * space.f_frsize},
                      {"free", uint64_t{space.f_bavail} * space.f_frsize},
                      {"used", usage.bytes},
                      {"may_compress", !is_uncompressed_with_reflinks(path)}};
  }
  return measured;
}

uint64_t unshared_bytes_of(const std::string& brick, int64_t until_ms) {
  return is_uncompressed_with_reflinks(brick) ? usage_of(brick, until_ms).bytes : 0;
}

std::optional<BrickRoom> room_in(const nlohmann::json& measured, const std::string& host, const std::string& path) {
  if (!measured.contains(path)) return std::nullopt;
  const nlohmann::json& disk = measured.at(path);
  return BrickRoom{host + " " + disk.at("device").dump(), false,
                   disk.at("total").get<uint64_t>(),      disk.at("free").get<uint64_t>(),
                   disk.at("used").get<uint64_t>(),       disk.value("may_compress", true)};
}

Explained<void> check_room_to_leave(const std::vector<BrickRoom>& bricks, unsigned min_free_percent) {
  std::map<std::string, uint64_t> room_by_disk;
  for (const BrickRoom& brick : bricks) {
    const uint64_t kept_free = brick.total / 100 * min_free_percent;
    if (!brick.leaving) room_by_disk[brick.disk] = brick.free - std::min(brick.free, kept_free);
  }
  uint64_t needed = 0, room = 0;
  for (const BrickRoom& brick : bricks) needed += brick.leaving && !room_by_disk.contains(brick.disk) ? brick.used : 0;
  for (const auto& [disk, bytes] : room_by_disk) room += bytes;
  if (needed <= room) return {};
  return explain("Nothing was changed: there is not enough free space. " + mebibytes_text(needed) +
                 " must be moved, but the other bricks have only " + mebibytes_text(room) +
                 " free above brick.min-free. Add a brick, or remove files first.");
}

Explained<void> check_room_to_copy(const std::vector<PlannedCopy>& copies) {
  std::map<std::string, uint64_t> needed_by_disk;
  for (const auto& [name, from, to] : copies) {
    uint64_t& needed = needed_by_disk[to.disk];
    needed += from.may_compress ? std::min(from.used, from.total - std::min(from.total, from.free)) : from.used;
    const bool is_as_large_and_empty = to.total >= from.total && to.free >= to.total / 100 * kEmptyFreePercent;
    if (needed <= (is_as_large_and_empty ? to.total : to.free)) continue;
    return explain("Nothing was changed: there is not enough free space for brick " + name + ". Its disk must store " +
                   mebibytes_text(needed) + ", but has only " + mebibytes_text(to.free) +
                   " free. Choose a larger disk, or remove files first.");
  }
  return {};
}

}  // namespace voldfs::mgmt
