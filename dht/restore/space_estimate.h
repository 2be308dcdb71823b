#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "dht/restore/restore_job.h"

namespace voldfs::dht {

// An amount of disk space and of inodes. A negative one is freed.
struct DiskSpace {
  int64_t bytes = 0, inodes = 0;

  DiskSpace operator+(const DiskSpace& other) const { return {bytes + other.bytes, inodes + other.inodes}; }
  DiskSpace operator-(const DiskSpace& other) const { return {bytes - other.bytes, inodes - other.inodes}; }
  DiskSpace operator*(int64_t factor) const { return {bytes * factor, inodes * factor}; }
  void operator+=(const DiskSpace& other) { *this = *this + other; }
};

inline constexpr int64_t kDiskBlockBytes = 4096;
// An inode with its directory entry. Only ext4 has its inodes outside of the free space.
inline constexpr DiskSpace kInodeSpace{512, 1};

// What a restore takes on one brick.
struct BrickSpaceEstimate {
  DiskSpace space{};
  int64_t transient_bytes = 0;  // a truncation copies what it cuts off, before it frees that
  bool has_data = false;        // it writes or creates files, which stops earlier than records do
  bool makes_files = false;

  std::vector<Id> trimmable{};  // revived files, by wire::SnapshotStep::kTrim
  DiskSpace trimmed{};          // the part of `room` that this saves
  std::vector<Id> movable{};    // those of them whose handle can move into the record of their name
};

struct SpaceEstimate {
  std::map<SubvolumeId, BrickSpaceEstimate> bricks{};
  std::vector<int64_t> copies{};  // the bytes of each file that is copied, to any brick that has the space
};

// Adds up the data and the snapshots' records (disk-format.md, "Snapshots"), with the sizes that they have on ext4.
// `recent` is as for check_restore_space(). Blocking.
Result<SpaceEstimate> estimate_space(const RestoreJob& job, const SnapshotPair* recent);

}  // namespace voldfs::dht
