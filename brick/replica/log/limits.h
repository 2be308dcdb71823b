#pragma once

#include <cstddef>
#include <cstdint>

namespace voldfs::replica {

// Of a History. A replica that was away for more elections and heals than this is compared entirely.
inline constexpr size_t kRunsMax = 128;

// The change log. A segment is 1/4096 of the disk, within these bounds.
inline constexpr size_t kLogBlockBytes = 4096;
inline constexpr uint64_t kSegmentBlocksMin = 16, kSegmentBlocksMax = 2048;
// So many segments are preallocated. The log grows to 1% of the disk, and then overwrites its oldest segment.
inline constexpr uint64_t kSegmentsMin = 4, kSegmentsMax = 1024;

// The dirty-region log has one record for each 32 MiB of the disk, within these bounds. As it fills up, its records get
// wider.
inline constexpr uint64_t kDirtyRecordsMin = 1024, kDirtyRecordsMax = 32768;
// What the narrowest record of each kind stands for.
inline constexpr uint64_t kDirtyDataBytes = uint64_t{16} << 20;
inline constexpr uint64_t kDirtyMetadataKeys = 256;
inline constexpr uint64_t kDirtyHeadKeys = 64;
inline constexpr uint64_t kHeadBytes = kDirtyDataBytes / kDirtyHeadKeys;
// A record of inodes may stand for so many keys for each recent change among them. Of one inode, only so many count.
inline constexpr uint64_t kDirtyKeysPerChange = 8;
inline constexpr uint8_t kDirtyChangesCountedMax = 32;
// Separate ranges of one file with records of one width. The next record is wider. It is chosen again in the next epoch
// if so many of its narrowest cells were written to.
inline constexpr size_t kDirtyRangesMax = 16;
inline constexpr uint64_t kDirtyCellsToRenew = 8;
inline constexpr size_t kDirtyChangeCounters = 4096;  // cells whose changes are counted; one displaces another
// Records made ahead of a sequential writer.
inline constexpr uint64_t kDirtyAheadMax = 14;

// Keys that are read from the index at once.
inline constexpr size_t kSweepKeys = 256;
// Of nested directories without keys, in the repair of the index. Deeper inodes are indexed when they are met by name.
inline constexpr int kKeylessDepthMax = 256;

// Inodes that a start after a kill examines for the work of other programs. The rest is found when it is used.
inline constexpr size_t kOutOfBandSearchMax = 4096;

}  // namespace voldfs::replica
