#pragma once

#include <cstddef>
#include <cstdint>

namespace voldfs::replica {

// The largest number of probes in one request. A probe is a part of an inode that is compared by one digest.
inline constexpr size_t kProbesMax = 512;
// One probe covers at most this much file data, not counting a hole at its start.
inline constexpr uint64_t kProbeBytes = uint64_t{4} << 20;
// A batch of probes is sent as soon as it covers this much data.
inline constexpr uint64_t kProbeBatchBytes = uint64_t{16} << 20;
// To confirm a mismatch, a comparison freezes the updates for at most this long. If that time is too short in
// kRecheckTriesMax attempts, the comparison fails with ETIMEDOUT.
inline constexpr int64_t kRecheckFreezeMs = 3'000;
inline constexpr int kRecheckTriesMax = 3;
// A comparison ends early once it has found this many differing inodes, which bounds its memory.
inline constexpr size_t kDifferencesMax = 1000;
// The largest number of inodes in other lists, such as a request for evidence or the findings of a verification.
inline constexpr size_t kListedInodesMax = 4096;

// The pause between two daily sweeps is kSweepEveryMs, or kDailyPauseFactor times the duration of the last sweep if
// that is longer. It never exceeds kVerifyEverySeconds.
inline constexpr int64_t kSweepEveryMs = int64_t{24} * 3'600'000;
inline constexpr int64_t kDailyPauseFactor = 4;
// The pause between two automatic verifications, which compare all data.
inline constexpr int64_t kVerifyEverySeconds = int64_t{30} * 24 * 3600;
// A stored date that is further in the future than this was written with a wrong clock, and is ignored.
inline constexpr int64_t kDateAheadSecondsMax = int64_t{24} * 3600;
// The daily sweep reads a file to store its digest only if the file has not changed for this long.
inline constexpr int64_t kQuietSeconds = 3'600;

}  // namespace voldfs::replica
