#pragma once

#include <cstddef>
#include <cstdint>

// A network path may carry small packets and drop large ones, as when the MTUs of two ports differ. Heartbeats then
// arrive while every transfer hangs. Op::kEcho finds such a path.
namespace voldfs::wire {

// The peer knows kEcho, kMountReport, the flags below, and SnapshotQuery::kOpenNames.
inline constexpr uint64_t kFeatureEcho = 512;

inline constexpr size_t kEchoBytes = size_t{9} << 10;  // more than a jumbo frame

// Of kHeartbeat and kViewGet: large frames are lost between the client and this brick.
inline constexpr uint16_t kRequestFlagLosesFrames = 512;
// Of kHeartbeat: the client has just found its paths to all other replicas of the set sound, so it could follow the
// role.
inline constexpr uint16_t kRequestFlagReachesAll = 1024;
// Of kHeartbeat: another client has lost frames or cannot reach the primary, so this one should test its own paths.
inline constexpr uint16_t kReplyFlagTestPath = 256;

}  // namespace voldfs::wire
