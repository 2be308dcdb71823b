#pragma once

#include <cstddef>
#include <cstdint>

// The limits and intervals of the links between replicas, and of the Gateway, which accepts a replica's connections.
namespace voldfs::replica {

// Sending fails with ETIMEDOUT if the peer accepts no data for this long.
inline constexpr int kLinkSendMs = 30'000;

// A link reads at most this many bytes past the end of a message. This bounds how much of the next message has to be
// moved to the front of the buffer.
inline constexpr size_t kLinkReadAhead = size_t{32} << 10;

// Each step of opening a link fails with ETIMEDOUT after this time.
inline constexpr uint32_t kLinkDialMs = 1'000;

// The maximum numbers of connections for queries without a session, and of incoming links. At either limit, a new
// connection causes the oldest one of that kind to be closed.
inline constexpr size_t kGatewayQueriesMax = 1024;
inline constexpr size_t kGatewayLinksMax = 256;

// The maximum number of connection threads, including those whose connection is closed but which still hang. At this
// limit, new connections are closed at once.
inline constexpr size_t kGatewayThreadsMax = 4096;

// The interval between attempts to forward a new volume map (the volume's configuration) to a replica.
inline constexpr int64_t kMapRelayMs = 500;

// The interval between tests of the network paths between secondaries.
inline constexpr int64_t kPeerPathsEveryMs = 3'000;

// A primary with only one secondary tests its network paths when its stream of changes has stalled for this long.
inline constexpr int64_t kStallBeforePathTestMs = 1'000;

// A mount (a client) sends a heartbeat every second, or asks who the primary is just as often while it reaches no
// primary. A mount that has sent nothing for this long counts as neither connected nor searching.
inline constexpr int64_t kMountSilenceMs = 2'500;

// A client that has been searching for the primary for this long is shown in the status.
inline constexpr int64_t kLastingSearchMs = 5'000;

}  // namespace voldfs::replica
