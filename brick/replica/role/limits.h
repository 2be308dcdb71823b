#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

// The timeouts and limits of the primary and the secondaries. They affect only availability and speed. Safety depends
// on the primary's lease and on the stored views, and not on any value in this file.
namespace voldfs::replica {

// The default of `voldbrick --election_timeout_ms`.
inline constexpr uint32_t kElectionTimeoutMsDefault = 2'500;

// The timeouts of a replica. All are derived from the election timeout, so that one flag adapts them to a slow server.
// The comments give the defaults in parentheses.
struct Timeouts {
  // The election timeout. A secondary that does not respond for this long is removed from the in-sync list (2.5 s).
  int64_t silence_ms = kElectionTimeoutMsDefault;

  // After the primary was cut off or paused, the secondaries get this long to respond before it acts (0.5 s).
  int64_t recovery_ms() const { return silence_ms / 5; }
  // A secondary that responds, but makes no progress in the stream for this long, is removed (10 s).
  int64_t stall_ms() const { return 4 * silence_ms; }
  // A disk counts as hung if one call takes this long. A secondary is then removed, and a primary resigns (30 s).
  int64_t disk_hang_ms() const { return 12 * silence_ms; }
  // A replica counts as slow after it has lagged far behind the others for this long (4 s). The time never falls below
  // its default, because a server that is merely busy would then be mistaken for a slow one.
  int64_t slow_ms() const { return std::max<int64_t>(silence_ms, kElectionTimeoutMsDefault) * 8 / 5; }
  // The period to which kSlowHandOversMax applies (1 hour).
  int64_t slow_hand_overs_ms() const { return 12 * stable_ms(); }
  // The primary steps down after mounts have reached another replica, but not the primary, for this long (4 s). This
  // time never falls below its default either, because a mount needs up to 3 s to notice that a path works again.
  int64_t cut_off_ms() const { return slow_ms(); }
  // For this long, a replica tells the others that it has stepped down because mounts could not reach it (1 hour).
  int64_t step_down_notice_ms() const { return 12 * stable_ms(); }
  // After a replica has been in sync for this long, its earlier removals are forgotten. If it is the preferred replica
  // (the first in the volume map), it can also get the primary role back (5 minutes).
  int64_t stable_ms() const { return 120 * silence_ms; }
  // A replica that was removed too often must follow the stream for a while before it rejoins. That probation starts at
  // stall_ms(), and doubles with each further removal up to this limit (10 minutes).
  int64_t probation_max_ms() const { return 240 * silence_ms; }
};
// A secondary may fail this many times before it gets a probation (see Probation).
inline constexpr unsigned kRemovalsWithoutProbation = 2;
// A replica hands over the primary role for slowness at most this many times in Timeouts::slow_hand_overs_ms().
inline constexpr unsigned kSlowHandOversMax = 2;
// A replica that has missed at most this many records need not wait until the long heal of another replica ends.
inline constexpr uint64_t kShortHealRecords = 100'000;

// The interval at which the threads of the roles check their timers.
inline constexpr int64_t kRoleTickMs = 100;
// The interval that the Membership uses instead while a secondary is about to join.
inline constexpr int64_t kJoinTickMs = 5;
// The interval between two health checks of the replica's own disk.
inline constexpr int64_t kDiskLookMs = 500;
// While a disk keeps completing other requests, the timeouts for work on it are extended up to this factor.
inline constexpr int64_t kWorkingDiskHangs = 20;

// The DiskMeter samples the disk's counters at the first interval, and computes rates over the second.
inline constexpr int64_t kDiskSampleMs = 200, kDiskWindowMs = 1'000;
// A healthy disk that has work to do reaches at least one of these rates. Even a rotating disk is several times faster.
inline constexpr uint64_t kHealthyRequestsPerSecond = 30, kHealthyBytesPerSecond = 4'000'000;
// A disk whose reads take kSeekMs on average is reported to have seek latency for the next kSeekLatencyLastsMs.
inline constexpr uint64_t kSeekMs = 2;
inline constexpr int64_t kSeekLatencyLastsMs = 60'000;
// A sample is slow if its reads take kSlowReadMs on average, at a rate below kHealthyRequestsPerSecond. If they take
// kVerySlowReadMs, the rate only has to be below kVerySlowReadsPerSecond.
inline constexpr uint64_t kSlowReadMs = 50, kVerySlowReadMs = 300, kVerySlowReadsPerSecond = 100;
// A disk reads slowly once it has had this many more slow samples than normal ones. The count restarts after
// kSlowReadsGapMs without a slow sample.
inline constexpr int kSlowReadSamples = 10;
inline constexpr int64_t kSlowReadsGapMs = 15'000;
// A disk that reads slowly gets few reads, so there is no new evidence about it. The finding therefore expires after
// kSlowReadsLastMs. During the following kSlowReadsRenewedMs, a single slow sample renews it.
inline constexpr int64_t kSlowReadsLastMs = 60'000, kSlowReadsRenewedMs = 600'000;

// The ChainPlanner starts a chain when a link has had a backlog of kChainBacklogBytes for kChainAfterMs. It ends the
// chain after the same time without a backlog.
inline constexpr uint64_t kChainBacklogBytes = uint64_t{64} << 10;
inline constexpr int64_t kChainAfterMs = 200;
// A stream below this rate stays direct, because only direct streams show which replica is slow.
inline constexpr uint64_t kChainBytesPerMsMin = 4'000;
// A chain has failed if its tail makes no progress for kChainStallMs, or if its rate over kChainWindowMs is less than
// kChainRatePercentMin percent of the direct rate.
inline constexpr int64_t kChainStallMs = 500, kChainWindowMs = 1'000;
inline constexpr uint64_t kChainRatePercentMin = 110;
// The delay after a failed chain. It doubles with each failure, from the first value up to the last.
inline constexpr int64_t kChainBackoffFirstMs = 1'000, kChainBackoffLastMs = 64'000;
// A chain ends after this time, so that the direct rate is measured and the tail is chosen again.
inline constexpr int64_t kChainDurationMs = 20'000;

// The interval at which the RestoreGuard checks whether it must rename its marker file.
inline constexpr int64_t kMarkerLookMs = 500;
// The interval at which the primary checks whether a checkpoint is due.
inline constexpr int64_t kCheckpointLookMs = 500;
// How long a new link from a primary waits for this replica to become a secondary in that primary's term.
inline constexpr int64_t kRoleChangeMs = 300;

// The delays before a Peer retries a connection or a heal. Each doubles from the first value up to the last.
inline constexpr int64_t kRedialFirstMs = 20, kRedialLastMs = 500;
inline constexpr int64_t kHealRetryFirstMs = 250, kHealRetryLastMs = 30'000;

// The interval at which the Verifier checks whether the daily sweep or the monthly verification is due.
inline constexpr int64_t kVerifyLookMs = 3'600'000;
// The status lists at most this many of the differences that a verification has found.
inline constexpr size_t kDifferencesShownMax = 100;
// A reply that lists the quarantine ends after this many entries, or once it has reached this many bytes.
inline constexpr size_t kEntriesListedMax = 1000, kEntriesListedBytesMax = size_t{512} << 10;

// The length of one slice of a sweep and of a verification. Repairs start only at the end of a slice.
inline constexpr int64_t kSweepSliceMs = 2'000, kVerifySliceMs = 600'000;
// The interval at which the replicas store the progress of a daily sweep or verification during a slice.
inline constexpr int64_t kCursorEveryMs = 1'000;
// The progress estimate of a verification counts each inode as this much data.
inline constexpr uint64_t kBytesPerInode = 4096;
// A verification is abandoned after this many failures in a row with the same replicas.
inline constexpr unsigned kVerifyTriesMax = 5;
// The delay after the first failure of a sweep. It doubles with each further failure, up to kVerifyLookMs.
inline constexpr int64_t kSweepRetryFirstMs = 250;
// The status shows the error of a sweep once that delay has grown beyond this value.
inline constexpr int64_t kSweepFailingMs = 8'000;

// If another program has modified a file directly in the brick, a read waits until the copies have been compared. A
// file above this size is served while its data is compared in the background.
inline constexpr uint64_t kVerifyBeforeUseBytesMax = uint64_t{16} << 20;
// If that comparison fails this many times, kRoleTickMs apart, the primary hands over its role or returns EIO.
inline constexpr int kVerifyBeforeUseTriesMax = 100;

// A replica hands over the primary role for one damaged inode at most this many times in Timeouts::stable_ms(). After
// that, requests for the inode fail with EIO.
inline constexpr unsigned kHandOversPerInodeMax = 4;

}  // namespace voldfs::replica
