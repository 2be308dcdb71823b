// Compares the estimated space requirements of a restore with the free space on the bricks' file systems.

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <functional>

#include "dht/restore/space_estimate.h"

namespace voldfs::dht {
namespace {

using TrimRequests = std::unordered_map<Id, wire::TrimRequest>;

constexpr int64_t kMibBytes = int64_t{1} << 20;
// With less free space than this, a brick refuses any change by a user that requires a record
// (brick/server/ops/keeping_rules.cc).
constexpr DiskSpace kRecordFloor{kMibBytes, 64};
// The temporary space that a single step of the restore uses.
constexpr DiskSpace kOneStepSpace{4 * kDiskBlockBytes, 4};
constexpr int64_t kFirstFolders = 16;

// One file system, and what the restore consumes on it. Several bricks may share a file system.
struct RestoreDisk {
  SubvolumeId brick = 0;
  wire::StatfsReply stats{};
  bool takes_files = false;
  bool is_one_of_several = false;
  BrickSpaceEstimate needs{};

  void add(const BrickSpaceEstimate& more) {
    needs.space += more.space, needs.trimmed += more.trimmed;
    needs.transient_bytes = std::max(needs.transient_bytes, more.transient_bytes);
    needs.has_data = needs.has_data || more.has_data;
    needs.makes_files = needs.makes_files || more.makes_files;
    needs.trimmable.insert(needs.trimmable.end(), more.trimmable.begin(), more.trimmable.end());
    needs.movable.insert(needs.movable.end(), more.movable.begin(), more.movable.end());
  }

  // Returns the free space above the level at which the brick refuses to write. That floor is brick.min-free for data,
  // and half of it for records. The result is negative if the disk is already below the floor.
  DiskSpace above_floor(bool for_data) const {
    const uint64_t percent = stats.reserve_blocks / std::max<uint64_t>(stats.blocks / 100, 1);
    const auto reserved_bytes = static_cast<int64_t>(stats.reserve_blocks * stats.block_size);
    const auto reserved_inodes = static_cast<int64_t>(stats.files / 100 * percent);
    const DiskSpace floor{
        for_data ? reserved_bytes + kRecordFloor.bytes : std::max(reserved_bytes / 2, kRecordFloor.bytes),
        std::max(for_data ? reserved_inodes : reserved_inodes / 2, kRecordFloor.inodes)};
    // btrfs has no fixed number of inodes.
    const uint64_t inodes = stats.files == 0 ? INT32_MAX : std::min<uint64_t>(stats.files_free, INT32_MAX);
    const auto bytes = static_cast<int64_t>(stats.blocks_available * stats.block_size);
    return DiskSpace{bytes, static_cast<int64_t>(inodes)} - floor;
  }
  DiskSpace available() const {
    const DiskSpace above = above_floor(needs.has_data);
    return {std::max<int64_t>(above.bytes, 0), std::max<int64_t>(above.inodes, 0)};
  }
  // Hashing decides which brick gets a name, a stub or a copy of a directory, and the estimate contains only the mean.
  // The margin adds about three standard deviations, plus the folders that a brick may have to create for the first
  // time.
  DiskSpace margin() const {
    if (!is_one_of_several || needs.space.inodes <= 0) return {};
    return kInodeSpace * (kFirstFolders + 3 * std::lround(std::sqrt(needs.space.inodes)));
  }
  DiskSpace needed() const { return needs.space + margin() + kOneStepSpace + DiskSpace{needs.transient_bytes, 0}; }
  int64_t bytes_for_copies() const { return takes_files ? above_floor(/*for_data=*/true).bytes - needed().bytes : 0; }
};

Explained<std::map<Id, RestoreDisk>> group_by_disk(const RestoreJob& job, SpaceEstimate& needs) {
  std::map<Id, RestoreDisk> disks;
  for (const SubvolumeId brick : job.pair.newer.bricks()) {
    const auto stats = job.statfs_of(brick);
    if (!stats) return job.brick_error(brick, stats.error());
    RestoreDisk& disk = disks.try_emplace(stats->file_system, RestoreDisk{brick, *stats}).first->second;
    disk.takes_files = disk.takes_files || !job.is_leaving(brick);
    disk.is_one_of_several = job.pair.newer.bricks().size() > 1;
    disk.add(needs.bricks[brick]);
  }
  return disks;
}

// If the restore would consume more than half of the available space or inodes, this adds requests to trim the records
// of undeleted files, and reduces the estimate accordingly.
void trim_if_short(const RestoreJob& job, RestoreDisk& disk, int64_t copied_bytes, TrimRequests& requests) {
  const DiskSpace available = disk.available();
  if (disk.needed().bytes + copied_bytes <= available.bytes / 2 && disk.needed().inodes <= available.inodes / 2) return;
  for (const Id& id : disk.needs.trimmable) requests[id].layer = job.files.retained.at(id).inode.layer;
  disk.needs.space = disk.needs.space - disk.needs.trimmed;

  // Moving a file handle into the record of its name saves an inode, but costs a block.
  const DiskSpace needed = disk.needed();
  const int64_t affordable = (available.bytes - needed.bytes - copied_bytes) / 2 / kDiskBlockBytes;
  const int64_t wanted =
      std::max(needed.inodes - available.inodes, std::min(needed.inodes - available.inodes / 2, affordable));
  const int64_t moved = std::clamp<int64_t>(wanted, 0, std::ssize(disk.needs.movable));
  for (const Id& id : std::span(disk.needs.movable).first(moved)) requests[id].dir = job.trees.older.at(id).dir;
  disk.needs.space += DiskSpace{kDiskBlockBytes - kInodeSpace.bytes, -1} * moved;
}

tl::unexpected<std::string> too_few_bytes(const std::string& where, int64_t needed, int64_t available) {
  return explain(fmt::format("The restore needs {} MiB on {}, which has only {} MiB available.",
                             (needed + kMibBytes - 1) / kMibBytes, where, available / kMibBytes));
}

// A disk that is below its floor must get above it before anything can be written, even if the restore frees more than
// it consumes.
Explained<void> check_disk(const RestoreJob& job, const RestoreDisk& disk) {
  const BrickSpaceEstimate& needs = disk.needs;
  const DiskSpace available = disk.available();
  const DiskSpace needed = disk.needed() + (available - disk.above_floor(needs.has_data));
  if (needed.bytes > available.bytes && (needs.has_data || needs.space.bytes + needs.transient_bytes > 0))
    return too_few_bytes(job.describe_brick(disk.brick), needed.bytes, available.bytes);
  if (needed.inodes > available.inodes && (needs.makes_files || needs.space.inodes > 0))
    return explain(fmt::format("The restore needs {} inodes on {}, which has only {} available.", needed.inodes,
                               job.describe_brick(disk.brick), available.inodes));
  return {};
}

// Checks that the copied files fit, by assigning each one, largest first, to the disk with the most free space.
Explained<void> check_copies(const std::map<Id, RestoreDisk>& disks, std::vector<int64_t> copies) {
  std::vector<int64_t> spare;
  int64_t all_spare = 0, all_copied = 0;
  for (const auto& [id, disk] : disks) all_spare += spare.emplace_back(std::max<int64_t>(disk.bytes_for_copies(), 0));
  for (int64_t& bytes : copies) all_copied += bytes = (bytes + kDiskBlockBytes - 1) / kDiskBlockBytes * kDiskBlockBytes;
  if (all_copied > all_spare) return too_few_bytes("the volume", all_copied, all_spare);
  std::ranges::sort(copies, std::greater());
  for (const int64_t bytes : copies) {
    int64_t& most = *std::ranges::max_element(spare);
    if (bytes > most) return too_few_bytes("the emptiest brick", bytes, most);
    most -= bytes;
  }
  return {};
}

}  // namespace

Explained<SpaceCheckResult> check_restore_space(const RestoreJob& job, const SnapshotPair* recent) {
  auto needs = estimate_space(job, recent);
  if (!needs) return explain(job.pair.describe(needs.error()));
  auto disks = group_by_disk(job, *needs);
  if (!disks) return explain(disks.error());
  int64_t copied_bytes = 0;
  for (const int64_t bytes : needs->copies) copied_bytes += bytes;
  TrimRequests requests;
  for (auto& [id, disk] : *disks) {
    trim_if_short(job, disk, copied_bytes / std::ssize(*disks), requests);
    if (auto fits = check_disk(job, disk); !fits) return SpaceCheckResult{fits.error()};
  }
  if (auto fits = check_copies(*disks, std::move(needs->copies)); !fits) return SpaceCheckResult{fits.error()};
  return SpaceCheckResult{.trimmed = std::move(requests)};
}

}  // namespace voldfs::dht
