#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "dht/restore/restore_job.h"

// Estimates the disk space and the inodes that a snapshot restore will consume on each brick (a storage directory of
// the volume). check_restore_space() compares the estimate with what is free, so that a restore that cannot fit is
// refused before it changes anything.
//
// A restore consumes more than the data that it writes. Snapshots are copy-on-write, so for each change the brick also
// saves the previous data, attributes or directory entry in small files called "records". Even removing a file can
// therefore take space instead of freeing it.
namespace voldfs::dht {

// An amount of disk space and a number of inodes. A negative value means that the amount is freed.
struct DiskSpace {
  int64_t bytes = 0, inodes = 0;

  DiskSpace operator+(const DiskSpace& other) const { return {bytes + other.bytes, inodes + other.inodes}; }
  DiskSpace operator-(const DiskSpace& other) const { return {bytes - other.bytes, inodes - other.inodes}; }
  DiskSpace operator*(int64_t factor) const { return {bytes * factor, inodes * factor}; }
  void operator+=(const DiskSpace& other) { *this = *this + other; }
};

// The block size that the estimate assumes for every file system.
inline constexpr int64_t kDiskBlockBytes = 4096;
// The cost of one inode with its directory entry. It includes bytes because, unlike ext4, the other file systems
// allocate inodes from the free space.
inline constexpr DiskSpace kInodeSpace{512, 1};

// What a restore consumes on one brick.
struct BrickSpaceEstimate {
  // The net amount that is consumed when the restore has finished, if nothing is trimmed (see below).
  DiskSpace space{};
  // The largest amount that is needed only temporarily. Before a truncation frees any data, the brick copies that data
  // for the snapshots.
  int64_t transient_bytes = 0;
  // True if the restore writes data or creates files here. A brick refuses that when its free space is below the option
  // `brick.min-free`, whereas it continues to write records down to half of that limit.
  bool has_data = false;
  // True if the restore may create files here, which requires free inodes.
  bool makes_files = false;

  // The undeleted files that can be trimmed. A restore "undeletes" a removed file by linking its inode, which the brick
  // has retained for a snapshot, back into the tree. To "trim" the file (wire::SnapshotStep::kTrim) is to remove the
  // records that this has made redundant.
  std::vector<Id> trimmable{};
  // The part of `space` that is saved if all of those files are trimmed.
  DiskSpace trimmed{};
  // The trimmable files whose saved file handle can also be moved into the record of their name. Each such move saves
  // an inode, but costs a block.
  std::vector<Id> movable{};
};

// What a restore consumes on the whole volume.
struct SpaceEstimate {
  std::map<SubvolumeId, BrickSpaceEstimate> bricks{};
  // The size in bytes of each file that must be copied from the snapshot. This data is not included in `bricks`,
  // because a copy can be placed on any brick that has enough space.
  std::vector<int64_t> copies{};
};

// Adds up the data and the records that the plan in `job` will create, using the sizes that they have on ext4
// (docs/reference/disk-format.md, "Snapshots"). New entries whose brick is not known yet are divided among the bricks
// in proportion to their weights in the hashing of names.
//
// A restore starts by taking a snapshot of the live volume. `recent` is null if that snapshot is kept. Otherwise
// `recent` pairs that snapshot with the previous one, its predecessor, and whatever has already been saved for the
// predecessor is not counted again.
//
// The call blocks. It fails with the errors of SnapshotReader, or with ECANCELED if the restore is interrupted.
// REQUIRES: plan_restore() has succeeded.
Result<SpaceEstimate> estimate_space(const RestoreJob& job, const SnapshotPair* recent);

}  // namespace voldfs::dht
