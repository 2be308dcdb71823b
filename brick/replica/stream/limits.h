#pragma once

#include <cstddef>
#include <cstdint>

// The bounds of the stream. What happens at a bound stands beside it.
namespace voldfs::replica {

inline constexpr size_t kChunkBytes = size_t{1} << 20;     // of the resend buffer
inline constexpr size_t kChunksMax = 64;                   // beyond: the oldest goes, and who needs it is healed
inline constexpr size_t kSpareChunksMax = kChunksMax / 2;  // kept for reuse, because new pages slow a steady writer
// A message ends with the record that reaches this size, because the middle of a chain waits for all of it.
inline constexpr size_t kSliceBytes = size_t{256} << 10;

// Beyond either, writers wait.
inline constexpr size_t kBacklogMax = kChunksMax / 2 * kChunkBytes;  // that an awaited secondary has not applied
inline constexpr uint64_t kUnwrittenBytesMax = uint64_t{256} << 20;  // in the page cache of one replica
inline constexpr int64_t kCatchUpMs = 1'000;  // without progress, one that is not awaited holds up no writer

inline constexpr size_t kEagerBytes = size_t{64} << 10;  // so much data is sent before a reply waits for it
inline constexpr int64_t kReportEveryMs = 250;           // a secondary reports at least this often
inline constexpr int64_t kStreamSilenceMs = 30'000;      // then either end closes the link
inline constexpr int64_t kRecheckMs = 20;                // of a wait for the local disk or for a lease
inline constexpr size_t kSyncThreadsMax = 16;            // of a secondary, and as many prefetch; further ones queue
inline constexpr size_t kRangeDigestsMax = 1024;  // of a secondary; the oldest goes, and its copy is sent as writes

// The RecentItems.
inline constexpr int64_t kRecentMs = 30'000;
inline constexpr size_t kRecentItemsMax = 16'384;
inline constexpr uint64_t kRecentStretchBytes = uint64_t{16} << 20;

// The StreamGate. It limits large writes for kGateHoldUs after a small request has met them.
inline constexpr int64_t kGateHoldUs = 1'000'000;
inline constexpr int64_t kGateQueueUs = 1'500;  // the delay that its window may add to the path's own
inline constexpr size_t kGateWindowMin = 2 * kEagerBytes, kGateWindowMax = kBacklogMax / 4;
inline constexpr size_t kGateTurnBytesPerUs = 8;  // a smaller write overtakes one of 1 MiB that is up to 0.13 s older
// A stream that is slower than this for so long is left alone for a while. Only a backlog shows who is slow.
inline constexpr uint64_t kGateBytesPerUsMin = 4;
inline constexpr int64_t kGateSlowAfterUs = 500'000, kGateOpenUs = 15'000'000;

inline constexpr size_t kStreamProbeBytes = 9'216;  // more than a jumbo frame
inline constexpr int64_t kProbeEveryMs = 2'000;

// After a kill, all that was written since the last checkpoints is compared. So they follow a large write at once.
inline constexpr int64_t kCheckpointEveryMs = 30'000;
inline constexpr uint64_t kBurstBytes = uint64_t{16} << 20;
inline constexpr int64_t kBurstEndMs = 2'000;

// When a heal slows the writers, a change is delayed once, and again for each piece of its data of this size.
inline constexpr size_t kSlowdownBytes = size_t{64} << 10;

}  // namespace voldfs::replica
