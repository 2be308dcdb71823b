#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

// The times by which a replica acts. None of them is needed for safety: that rests on the lease and on stored views.
namespace voldfs::replica {

inline constexpr uint32_t kElectionTimeoutMsDefault = 2'500;

// As multiples of the election timeout, so that one flag suits them to a slow machine.
struct Timeouts {
  int64_t silence_ms = kElectionTimeoutMsDefault;  // then a secondary is removed

  int64_t recovery_ms() const { return silence_ms / 5; }    // for all to answer again when a lease is back
  int64_t stall_ms() const { return 4 * silence_ms; }       // without a report: the same
  int64_t disk_hang_ms() const { return 12 * silence_ms; }  // in one call: removal, or a handover
  // Far behind the others for so long, a replica is slow. A shorter time would take a busy machine for that.
  int64_t slow_ms() const { return std::max<int64_t>(silence_ms, kElectionTimeoutMsDefault) * 8 / 5; }
  int64_t slow_hand_overs_ms() const { return 12 * stable_ms(); }  // for kSlowHandOversMax
  // For so long mounts must reach another replica and not the primary, before it yields. As slow_ms(), it is not less
  // on a fast set, because a mount needs up to 3 s to notice that a path is back.
  int64_t cut_off_ms() const { return slow_ms(); }
  int64_t step_down_notice_ms() const { return 12 * stable_ms(); }  // that a replica tells the others of its yielding
  // In sync for so long, a replica is forgiven its removals, and the preferred one gets the primary's role back.
  int64_t stable_ms() const { return 120 * silence_ms; }
  // A replica that was removed too often follows the stream for stall_ms() before it joins, doubled up to this.
  int64_t probation_max_ms() const { return 240 * silence_ms; }
};
inline constexpr unsigned kRemovalsWithoutProbation = 2;
inline constexpr unsigned kSlowHandOversMax = 2;
// A replica that has missed no more records is healed beside another.
inline constexpr uint64_t kShortHealRecords = 100'000;

inline constexpr int64_t kRoleTickMs = 100;  // between two looks at timers
inline constexpr int64_t kJoinTickMs = 5;    // the same while a replica is about to join
inline constexpr int64_t kDiskLookMs = 500;
// Work on a disk that goes on completing other requests may take this many times as long before it counts as hanging.
inline constexpr int64_t kWorkingDiskHangs = 20;

// The DiskMeter. A sound disk with work to do reaches one of the two rates; one that spins reaches several times that.
inline constexpr int64_t kDiskSampleMs = 200, kDiskWindowMs = 1'000;
inline constexpr uint64_t kHealthyRequestsPerSecond = 30, kHealthyBytesPerSecond = 4'000'000;
inline constexpr uint64_t kSeekMs = 2;
inline constexpr int64_t kSeekLatencyLastsMs = 60'000;
// A disk reads slowly once its reads have taken kSlowReadMs in this many more samples than they have not. The count
// starts over after a gap without such a sample. Reads of kVerySlowReadMs are slow up to a higher rate.
inline constexpr uint64_t kSlowReadMs = 50, kVerySlowReadMs = 300, kVerySlowReadsPerSecond = 100;
inline constexpr int kSlowReadSamples = 10;
inline constexpr int64_t kSlowReadsGapMs = 15'000;
// Reads then go elsewhere, so no new evidence comes. After the first time the disk is tried again. Within the second
// time from then, one slow sample renews the verdict.
inline constexpr int64_t kSlowReadsLastMs = 60'000, kSlowReadsRenewedMs = 600'000;

// The ChainPlanner. A chain begins when a link has had a backlog for kChainAfterMs, and ends when it was idle as long.
inline constexpr uint64_t kChainBacklogBytes = uint64_t{64} << 10;
inline constexpr int64_t kChainAfterMs = 200;
inline constexpr uint64_t kChainBytesPerMsMin = 4'000;  // a slower stream stays direct, which shows who is slow
// It is given up if the tail stands still, or if its rate within a window is less than this share of the direct one.
inline constexpr int64_t kChainStallMs = 500, kChainWindowMs = 1'000;
inline constexpr uint64_t kChainRatePercentMin = 110;
inline constexpr int64_t kChainBackoffFirstMs = 1'000, kChainBackoffLastMs = 64'000;  // then, doubled up to the last
inline constexpr int64_t kChainDurationMs = 20'000;  // then the direct rate is measured, and the tail chosen, anew

inline constexpr int64_t kMarkerLookMs = 500;
inline constexpr int64_t kCheckpointLookMs = 500;
inline constexpr int64_t kRoleChangeMs = 300;  // that an opening waits for this replica to become the term's secondary

// Between two attempts, doubled up to the last.
inline constexpr int64_t kRedialFirstMs = 20, kRedialLastMs = 500;
inline constexpr int64_t kHealRetryFirstMs = 250, kHealRetryLastMs = 30'000;

inline constexpr int64_t kVerifyLookMs = 3'600'000;  // between two looks at whether a pass is due
inline constexpr size_t kDifferencesShownMax = 100;
inline constexpr size_t kEntriesListedMax = 1000,
                        kEntriesListedBytesMax = size_t{512} << 10;  // of the quarantine, in one answer

// A walk acts on what it has found after each slice, and stores its cursor more often.
inline constexpr int64_t kSweepSliceMs = 2'000, kVerifySliceMs = 600'000;
inline constexpr int64_t kCursorEveryMs = 1'000;
inline constexpr uint64_t kBytesPerInode = 4096;    // for the progress of a verification
inline constexpr unsigned kVerifyTriesMax = 5;      // that fail in a row with the same replicas; then it is given up
inline constexpr int64_t kSweepRetryFirstMs = 250;  // doubled up to kVerifyLookMs
inline constexpr int64_t kSweepFailingMs = 8'000;   // a sweep that waits so long for its next try shows in the status

// A request waits while the data of a touched file is compared, up to this size. A larger one is served meanwhile.
inline constexpr uint64_t kVerifyBeforeUseBytesMax = uint64_t{16} << 20;
inline constexpr int kVerifyBeforeUseTriesMax =
    100;  // comparisons that fail, kRoleTickMs apart; then the primary hands over

// Within stable_ms(), a replica hands over so often for one damaged inode. Then that gives EIO.
inline constexpr unsigned kHandOversPerInodeMax = 4;

}  // namespace voldfs::replica
