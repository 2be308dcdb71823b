#pragma once

#include <cstddef>
#include <cstdint>

// The limits and intervals of the replication stream, in which a primary sends its changes to the secondaries. Each
// comment says what happens when the limit is reached.
namespace voldfs::replica {

// The ResendBuffer allocates memory in chunks of this size. No record may be larger.
inline constexpr size_t kChunkBytes = size_t{1} << 20;

// When the buffer needs more chunks than this, it drops the oldest. A secondary that still needs that chunk must be
// healed, which means that the files are compared and the differences are copied.
inline constexpr size_t kChunksMax = 64;

// This many free chunks are kept for reuse, because faulting in new pages slows a steady writer down.
inline constexpr size_t kSpareChunksMax = kChunksMax / 2;

// A message ends with the record that reaches this size. Messages are kept short because a secondary that relays the
// stream has to receive a whole message before it can forward any of it.
inline constexpr size_t kSliceBytes = size_t{256} << 10;

// Changes wait while a secondary has more than this many bytes of records left to apply.
inline constexpr size_t kBacklogMax = kChunksMax / 2 * kChunkBytes;

// Writes wait while a replica has more than this many bytes in its page cache that are not written back.
inline constexpr uint64_t kUnwrittenBytesMax = uint64_t{256} << 20;

// Writers stop waiting for a secondary that is still catching up if it makes no progress for this long.
inline constexpr int64_t kCatchUpMs = 1'000;

// A record with at least this much data is sent at once. Smaller records are sent when a reply waits for them.
inline constexpr size_t kEagerBytes = size_t{64} << 10;

// Both ends of a stream send a message at about this interval, even if they have nothing new.
inline constexpr int64_t kReportEveryMs = 250;

// Either end closes the link if it receives nothing for this long.
inline constexpr int64_t kStreamSilenceMs = 30'000;

// The polling interval for conditions that wake no thread, such as the local disk's writeback or the lease.
inline constexpr int64_t kRecheckMs = 20;

// A secondary runs this many syncs at once, and as many prefetches. Further ones are queued.
inline constexpr size_t kSyncThreadsMax = 16;

// The primary keeps this many digests of copy sources for each secondary. It drops the oldest, and then sends the data
// of that copy as ordinary writes.
inline constexpr size_t kRangeDigestsMax = 1024;

// RecentItems remembers an item (an entry, attributes or a range that was prefetched) for at most kRecentMs, in a table
// with kRecentItemsMax slots. Page-aligned writes within the same kRecentStretchBytes of a file count as one item.
inline constexpr int64_t kRecentMs = 30'000;
inline constexpr size_t kRecentItemsMax = 16'384;
inline constexpr uint64_t kRecentStretchBytes = uint64_t{16} << 20;

// The StreamGate throttles large writes for this long after a small request has had to wait behind them.
inline constexpr int64_t kGateHoldUs = 1'000'000;

// After each of its large batches, a thread may make this many small requests without making the gate throttle. That is
// enough to finish one file and to begin the next.
inline constexpr uint32_t kGateFreeRequests = 16;

// The gate remembers this many threads, and forgets the one that has been silent for the longest time.
inline constexpr size_t kGateThreadsMax = 128;

// The gate accepts this much queueing delay on top of the path's own delay, or half of that delay if this is more.
inline constexpr int64_t kGateQueueUs = 1'500;

// The bounds of the gate's window, which is the number of bytes that may be unconfirmed.
inline constexpr size_t kGateWindowMin = 2 * kEagerBytes, kGateWindowMax = kBacklogMax / 4;

// A waiting write is moved back in the queue by 1 microsecond for each kGateTurnBytesPerUs of its size. A small write
// therefore overtakes a write of 1 MiB that is up to 0.13 s older.
inline constexpr size_t kGateTurnBytesPerUs = 8;

// If the stream is slower than kGateBytesPerUsMin for kGateSlowAfterUs, the gate stops throttling for kGateOpenUs,
// because only a backlog reveals which replica is slow.
inline constexpr uint64_t kGateBytesPerUsMin = 4;
inline constexpr int64_t kGateSlowAfterUs = 500'000, kGateOpenUs = 15'000'000;

// The primary sends a probe of this size every kProbeEveryMs. It is larger than a jumbo frame, so that it stalls the
// stream on a network path that drops large frames.
inline constexpr size_t kStreamProbeBytes = 9'216;
inline constexpr int64_t kProbeEveryMs = 2'000;

// While files change, the primary takes a checkpoint (a sync of all files up to one change) every kCheckpointEveryMs.
// After a kill, everything written since the last checkpoints has to be compared. So once kBurstBytes have been
// written, checkpoints also follow as soon as nothing has changed for kBurstEndMs.
inline constexpr int64_t kCheckpointEveryMs = 30'000;
inline constexpr uint64_t kBurstBytes = uint64_t{16} << 20;
inline constexpr int64_t kBurstEndMs = 2'000;

// When a heal throttles the writers, each change is delayed once, and once more for every kSlowdownBytes of its data.
inline constexpr size_t kSlowdownBytes = size_t{64} << 10;

}  // namespace voldfs::replica
