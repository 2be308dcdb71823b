#pragma once

#include <cstddef>
#include <cstdint>

namespace voldfs::replica {

inline constexpr size_t kProbesMax = 512;  // in one request
inline constexpr uint64_t kProbeBytes = uint64_t{4} << 20;
inline constexpr uint64_t kProbeBatchBytes = uint64_t{16} << 20;
inline constexpr int64_t kRecheckFreezeMs = 3'000;
inline constexpr int kRecheckTriesMax = 3;
inline constexpr size_t kDifferencesMax = 1000;   // then a comparison ends early
inline constexpr size_t kListedInodesMax = 4096;  // in any other request or answer

inline constexpr int64_t kSweepEveryMs = int64_t{24} * 3'600'000;
inline constexpr int64_t kDailyPauseFactor = 4;
inline constexpr int64_t kVerifyEverySeconds = int64_t{30} * 24 * 3600;
inline constexpr int64_t kDateAheadSecondsMax = int64_t{24} * 3600;  // a later date comes from a wrong clock
inline constexpr int64_t kQuietSeconds = 3'600;  // since its last change, before a sweep reads a file for its digest

}  // namespace voldfs::replica
