#pragma once

#include <cstddef>
#include <cstdint>

// The sizes and bounds of a replica's logs. journal.h has an overview of the logs.
namespace voldfs::replica {

// The number of runs of consecutive positions that a History keeps. A replica that has missed more elections and heals
// than this is compared entirely.
inline constexpr size_t kRunsMax = 128;

// The change log consists of blocks, which are grouped into segments. A segment is 1/4096 of the disk, within these
// bounds.
inline constexpr size_t kLogBlockBytes = 4096;
inline constexpr uint64_t kSegmentBlocksMin = 16, kSegmentBlocksMax = 2048;
// kSegmentsMin segments are preallocated. The log grows to 1% of the disk, but to no more than kSegmentsMax segments,
// and then overwrites its oldest segment.
inline constexpr uint64_t kSegmentsMin = 4, kSegmentsMax = 1024;

// The dirty-region log has one record for each 32 MiB of the disk, within these bounds. As it fills up, its records get
// wider.
inline constexpr uint64_t kDirtyRecordsMin = 1024, kDirtyRecordsMax = 32768;
// The narrowest record of each kind (see DirtyCell::Kind) stands for this many bytes or inode keys.
inline constexpr uint64_t kDirtyDataBytes = uint64_t{16} << 20;
inline constexpr uint64_t kDirtyMetadataKeys = 256;
inline constexpr uint64_t kDirtyHeadKeys = 64;
inline constexpr uint64_t kHeadBytes = kDirtyDataBytes / kDirtyHeadKeys;  // The head of a file is its first 256 KiB.
// A record for inodes may cover kDirtyKeysPerChange keys for each recent change among them. At most
// kDirtyChangesCountedMax changes of one inode count.
inline constexpr uint64_t kDirtyKeysPerChange = 8;
inline constexpr uint8_t kDirtyChangesCountedMax = 32;
// Once a file has this many separate ranges with records of one width, its next record is wider.
inline constexpr size_t kDirtyRangesMax = 16;
// A wide record is chosen again in the next epoch (the time between two checkpoints) if this many of its narrowest
// cells were written to.
inline constexpr uint64_t kDirtyCellsToRenew = 8;
// The size of the hash table that counts the changes of each cell. On a collision, the new cell displaces the old one.
inline constexpr size_t kDirtyChangeCounters = 4096;
// At most this many records are created ahead of a sequential writer.
inline constexpr uint64_t kDirtyAheadMax = 14;

// The number of keys that are read from the inode index at once.
inline constexpr size_t kSweepKeys = 256;
// The repair of the inode index descends through at most this many nested directories without keys. Deeper inodes are
// indexed when they are accessed by name.
inline constexpr int kKeylessDepthMax = 256;

// After a kill, the start examines at most this many inodes for changes that other programs have made directly in the
// brick. Any other such change is found when the inode is used.
inline constexpr size_t kOutOfBandSearchMax = 4096;

}  // namespace voldfs::replica
