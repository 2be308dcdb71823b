#pragma once

#include <cstddef>
#include <cstdint>

// The bounds that tests change are in heal_options.h.
namespace voldfs::replica {

// A batch of patches is sent when it has so many bytes, or asks for the hashes of so many.
inline constexpr size_t kHealBatchBytes = size_t{1536} << 10;
inline constexpr uint64_t kHealBatchHashedBytes = uint64_t{16} << 20;
// Only an inode's extended attributes can make a message much larger than a batch. Beyond this the heal fails.
inline constexpr size_t kHealMessageMax = size_t{64} << 20;

// Data is compared in chunks, with one hash for each block. A short range is sent without asking.
inline constexpr uint64_t kHealChunkBytes = uint64_t{1} << 20;
inline constexpr uint64_t kHealBlockBytes = uint64_t{64} << 10;
inline constexpr uint64_t kHealUnaskedBytes = uint64_t{16} << 10;
// Ranges are widened to multiples of this, so that they merge.
inline constexpr uint64_t kHealPageBytes = 4096;
// About what it costs to heal the small writes that one block of the change log names.
inline constexpr uint64_t kBytesPerLogBlock = uint64_t{2} << 20;

// Regions, and keys, in one report of the target. The rest comes with later ones.
inline constexpr size_t kReportEntriesMax = 4096;
// Lost inodes that one round asks the target for. Beyond that, all directories are compared, which meets the rest.
inline constexpr size_t kLostInodesMax = 65'536;
// A provisional heal compares data at once that costs no more than this to read, and what is beyond so many ranges.
inline constexpr uint64_t kUndeferredBytesMax = uint64_t{8} << 20, kBytesPerSeek = uint64_t{1} << 20;
inline constexpr uint64_t kDeferredRangesMax = 65'536;
// Staged inodes whose former paths are remembered.
inline constexpr size_t kLostNamesMax = 65'536;
// An empty staging folder that is larger is made anew.
inline constexpr int64_t kEmptyStagingBytesMax = int64_t{64} << 10;

// Updates are frozen after a round that was this small, in inodes, entries and blocks, or this short.
inline constexpr uint64_t kSmallRoundCost = 256;
inline constexpr int64_t kShortRoundMs = 100;
// The bounds of the delay that a heal imposes on each change while it does not gain on the writers.
inline constexpr int64_t kSlowdownMinUs = 100, kSlowdownMaxUs = 100'000;
// So many last rounds may take too long before the heal fails.
inline constexpr int kFreezesMax = 10;

// While the primary only reads, it notices within this time that the heal is cancelled.
inline constexpr int64_t kLinkCheckMs = 50;

// The quarantine. Without room for a disputed copy its heal waits, and any other copy is not kept.
inline constexpr uint64_t kDisputedPercentMax = 10, kUnexplainedPercentMax = 2;  // of the disk
inline constexpr uint64_t kDisputedEntriesMax = 10'000, kUnexplainedEntriesMax = 4'096;
inline constexpr uint64_t kUnexplainedFreePercentMin = 10;  // of blocks and inodes; below it, such copies go
inline constexpr size_t kTrimmedAtOnceMax = 256;
inline constexpr size_t kForeignEntriesMax = 16;  // Further foreign names of one directory share one entry.
inline constexpr uint64_t kKeptWholeBytesMax = uint64_t{4} << 20;  // of a larger file only the replaced ranges are kept
inline constexpr uint64_t kLoggedChangesSentMax = uint64_t{1} << 20;  // records in one heal; the rest explains nothing

// Entries that are read to find the paths of inodes. Then an inode is named by its number.
inline constexpr uint64_t kPathSearchEntriesMax = 1'000'000;

}  // namespace voldfs::replica
