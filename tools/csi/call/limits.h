#pragma once

#include <cstddef>
#include <cstdint>

// The bounds and times of voldcsi.
namespace voldfs::csi {

inline constexpr char kDriverName[] = "voldfs";

// Calls
inline constexpr int kCallsMax = 256;               // at once; further ones get RESOURCE_EXHAUSTED
inline constexpr int64_t kCallMsMax = 120'000;      // whatever the caller's deadline is; kubelet allows as much
inline constexpr int64_t kAnswerMs = 500;           // a call gives up so much earlier, so that its reason arrives
inline constexpr int64_t kPollMs = 10;              // between two looks at what a call waits for
inline constexpr size_t kMessageSizeMax = 2048;     // of a refusal; gRPC allows 8 KiB after its escapes
inline constexpr size_t kShownPathSizeMax = 1536;   // of a path in a refusal
inline constexpr size_t kClaimIdSizeMax = 2048;     // of a static volume
inline constexpr size_t kMountFlagsSizeMax = 4096;  // as in the specification

// Claims. An id has 128 bytes at most: 36 of the volume, 48 of the claims' directory, a slash and the name.
inline constexpr size_t kRequestedNameSizeMax = 128;
inline constexpr size_t kDirectoryNameSizeMax = 42;
inline constexpr uint64_t kDefaultClaimBytes = uint64_t{1} << 30;
inline constexpr uint32_t kMgmtConnectMs = 2'000;      // to one voldmgmt
inline constexpr int64_t kMgmtCommitMs = 20'000;       // for its answer, which may wait for an election
inline constexpr int64_t kBrickPollMsMax = 250;        // between two questions whether a limit holds
inline constexpr int64_t kRemovalStallMs = 15'000;     // without progress; longer than a failover
inline constexpr int64_t kRemovalCheckMs = 100;        // between two checks that the tree has not been moved
inline constexpr int64_t kRemovalCheckMsPerLevel = 5;  // each costs a lookup
inline constexpr size_t kRemovalBatchMax = 1024;       // names that are listed, and then removed

// Mounts
inline constexpr int64_t kProbeMs = 5'000;         // for a daemon's answer
inline constexpr int64_t kSweepMs = 2'000;         // between two searches for dead daemons
inline constexpr int64_t kStaleProbeMs = 1'000;    // for a mount to tell whether its root still exists
inline constexpr int kSweepsPerStaleProbe = 5;     // such a probe costs a process for each claim
inline constexpr int64_t kLookUpMs = 15'000;       // for the lookup of a new pod's directory; longer than a failover
inline constexpr int64_t kLookUpPauseMs = 20'000;  // after a lookup that has timed out, while a brick stays down
inline constexpr int64_t kMapSearchMs = 2'000;     // for the servers' map, while there is a copy to fall back on
inline constexpr int kDaemonOomScoreAdj = -999;
inline constexpr uint32_t kDaemonLogMib = 1;  // twice: one older file is kept
inline constexpr int64_t kLogRelayMs = 500;
inline constexpr size_t kLogChunkSize = 64 << 10;  // a longer line is split
inline constexpr size_t kStatusSizeMax = 64 << 10;

}  // namespace voldfs::csi
