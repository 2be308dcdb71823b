#pragma once

#include <cstddef>
#include <cstdint>

// The bounds of links and of the gateway.
namespace voldfs::replica {

inline constexpr int kLinkSendMs = 30'000;                  // that a peer takes nothing; then ETIMEDOUT
inline constexpr size_t kLinkReadAhead = size_t{32} << 10;  // behind a message; only these bytes are ever moved
inline constexpr uint32_t kLinkDialMs = 1'000;              // for each step of making a link; then ETIMEDOUT
inline constexpr size_t kGatewayQueriesMax = 1024;   // connections without a session; beyond: the oldest is closed
inline constexpr size_t kGatewayLinksMax = 256;      // the same for links
inline constexpr size_t kGatewayThreadsMax = 4096;   // also of those that are closed but hang; beyond: none is accepted
inline constexpr int64_t kMapRelayMs = 500;          // between two attempts to pass a map on to a replica
inline constexpr int64_t kPeerPathsEveryMs = 3'000;  // between two tests of the paths between secondaries
inline constexpr int64_t kStallBeforePathTestMs = 1'000;  // of the stream to a primary's only secondary

// A mount sends a heartbeat each second, or asks as often while it searches. Silent for so long, it does neither.
inline constexpr int64_t kMountSilenceMs = 2'500;
inline constexpr int64_t kLastingSearchMs = 5'000;  // then it shows in the status

}  // namespace voldfs::replica
