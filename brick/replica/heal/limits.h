#pragma once

#include <cstddef>
#include <cstdint>

// The fixed bounds of a heal and of the quarantine. heal_source.h has an overview that explains the terms. The bounds
// that tests change are in heal_options.h.
namespace voldfs::replica {

// A batch of patches is sent when it has kHealBatchBytes, or when it asks for the hashes of kHealBatchHashedBytes.
inline constexpr size_t kHealBatchBytes = size_t{1536} << 10;
inline constexpr uint64_t kHealBatchHashedBytes = uint64_t{16} << 20;
// The largest message. Only an inode's extended attributes can make a message much larger than a batch. If a message
// exceeds this size, the heal fails.
inline constexpr size_t kHealMessageMax = size_t{64} << 20;

// File data is compared in chunks, with one hash for each block of a chunk.
inline constexpr uint64_t kHealChunkBytes = uint64_t{1} << 20;
inline constexpr uint64_t kHealBlockBytes = uint64_t{64} << 10;
// A range of up to this size is sent without asking the target for its hash.
inline constexpr uint64_t kHealUnaskedBytes = uint64_t{16} << 10;
// Byte ranges are widened to multiples of this size, so that neighboring ranges merge.
inline constexpr uint64_t kHealPageBytes = 4096;
// The approximate cost, in bytes of data, of healing the small writes that one block of the change log lists.
inline constexpr uint64_t kBytesPerLogBlock = uint64_t{2} << 20;

// The number of regions, and of keys, in one report of the target. The rest follows in later reports.
inline constexpr size_t kReportEntriesMax = 4096;
// The number of lost inodes (those that have disappeared although no update has completely removed them) that the
// primary asks the target about in one round. If there are more, all directories are compared, which finds the rest.
// The constant also bounds other sets of keys in a heal.
inline constexpr size_t kLostInodesMax = 65'536;
// A provisional heal (see Deferral) defers data only if reading it would cost more than kUndeferredBytesMax. Each range
// counts as kBytesPerSeek more than its size.
inline constexpr uint64_t kUndeferredBytesMax = uint64_t{8} << 20, kBytesPerSeek = uint64_t{1} << 20;
// After this many deferred ranges, further files are compared at once.
inline constexpr uint64_t kDeferredRangesMax = 65'536;
// The number of staged inodes whose former paths are kept in memory.
inline constexpr size_t kLostNamesMax = 65'536;
// An empty staging folder that is larger than this is removed and created again.
inline constexpr int64_t kEmptyStagingBytesMax = int64_t{64} << 10;

// The primary freezes updates for the last round after a round that had at most kSmallRoundCost inodes, entries and
// blocks, or that took at most kShortRoundMs.
inline constexpr uint64_t kSmallRoundCost = 256;
inline constexpr int64_t kShortRoundMs = 100;
// The bounds of the delay that a heal adds to each change that a client makes, while the heal is not catching up.
inline constexpr int64_t kSlowdownMinUs = 100, kSlowdownMaxUs = 100'000;
// The heal fails after this many attempts at the last round.
inline constexpr int kFreezesMax = 10;

// While the primary only reads (see ReadCheck), it notices within this time that the heal has been canceled.
inline constexpr int64_t kLinkCheckMs = 50;

// The bounds of the quarantine for each kind of entry, as a percentage of the disk and as a count. If a disputed copy
// (one that is involved in damage) does not fit, the heal fails and is tried again later. If an unexplained copy
// (usually left by a crash) does not fit, it is not saved.
inline constexpr uint64_t kDisputedPercentMax = 10, kUnexplainedPercentMax = 2;
inline constexpr uint64_t kDisputedEntriesMax = 10'000, kUnexplainedEntriesMax = 4'096;
// Unexplained copies are deleted when less than this percentage of the disk's blocks or inodes is free.
inline constexpr uint64_t kUnexplainedFreePercentMin = 10;
inline constexpr size_t kTrimmedAtOnceMax = 256;  // The number of entries that one call of Quarantine::trim() examines.
// This many foreign names of one directory get a quarantine entry each. Further names share one entry.
inline constexpr size_t kForeignEntriesMax = 16;
// A file of up to this size is saved whole in the quarantine. Of a larger file, only the replaced ranges are saved.
inline constexpr uint64_t kKeptWholeBytesMax = uint64_t{4} << 20;
// The number of change log records that the primary sends in one heal (see LoggedChanges).
inline constexpr uint64_t kLoggedChangesSentMax = uint64_t{1} << 20;

// The number of directory entries that are read to find the paths of inodes. An inode that is not found by then is
// reported by its number.
inline constexpr uint64_t kPathSearchEntriesMax = 1'000'000;

}  // namespace voldfs::replica
