#pragma once

#include <cstddef>
#include <cstdint>

// Every bound of the client that is no option (ClientOptions has those).
namespace voldfs::client {

inline constexpr size_t kInput = 8 * 1024;  // any reply's header and front, or a small whole one
inline constexpr int kUnixSocketBuffer = 4 << 20;
inline constexpr uint32_t kBackoffFirstMs = 10;  // between attempts to reach a brick, doubled up to the last
inline constexpr uint32_t kBackoffLastMs = 1'000;
inline constexpr uint32_t kPollFirstMs = 5;  // between two questions after kSlotBusy or kGrace
inline constexpr uint32_t kPollLastMs = 100;
inline constexpr int64_t kKilledMs = 500;     // between two looks at whether the caller is being killed
inline constexpr uint32_t kInterruptMs = 50;  // between two looks at Caller::interrupted
// A waiting call polls at this interval times the number of waiting calls, if that is longer. It bounds their CPU use.
inline constexpr uint32_t kLookSpacingMs = 2;
// Requests that wait for bricks that are down, of all clients of the process, for each keeps a thread; beyond: EIO.
// Fewer than a mount has workers (fuse/protocol/limits.h), so that some are left for what needs none of these bricks.
inline constexpr unsigned kDownWaitsMax = 750;
inline constexpr int64_t kTellFullMs = 60'000;  // between two warnings of that
inline constexpr uint32_t kOvercommitMs = 20;   // wait for a connection, before one beyond the usual number is opened
inline constexpr uint32_t kByeMs = 1'000;       // for the answer to kBye
inline constexpr int64_t kSecretLookMs = 1'000;  // between two looks for a new secret, while the one in use expires
inline constexpr uint32_t kHeartbeatsPerLease = 3;
// Per term of short grants. With wire::kGrantsMsMax, 3.6 s of it are always left: a name's whole validity and margin.
inline constexpr uint32_t kHeartbeatsPerGrant = 5;

// Routes.
inline constexpr int64_t kRouteHeadStartMs = 250;  // of the preferred address of a server, before the others are tried
inline constexpr int kRouteLookMs = 10;            // between two looks for further addresses, or a cancellation
inline constexpr int64_t kRouteLookupMs = 5'000;   // at least, between two lookups of a server's names

// Paths that are broken, wholly or for large frames.
inline constexpr int64_t kStuckMs = 1'000;     // without an answer to a request, before its path is tested
inline constexpr int kEchoWaitMs = 1'000;      // for an echo, before and after a second handshake has overtaken it
inline constexpr int64_t kEchoHandshakes = 4;  // the second wait is longer by this many times that handshake
inline constexpr int64_t kPathRestMs = 5'000;  // after a test has passed, before the next one
inline constexpr int64_t kRevisitMs = 2'000;   // between two tests of a path that is broken

// Replica sets.
inline constexpr int64_t kSilenceMs = 1'000;   // of a primary, before the other replicas are asked for the view
inline constexpr int64_t kSetDownMs = 10'000;  // without a primary, before a set counts as down
// A search that lasts so long has met a broken path, if others name the primary. That one yields no sooner than 4 s.
inline constexpr int64_t kBrokenPathMs = 3'500;
// Between two questions to a replica: this fraction of the time that the search has taken, within the bounds.
inline constexpr int64_t kViewPollDivisor = 30, kViewPollFirstMs = 20, kViewPollLastMs = 1'000;
inline constexpr int64_t kPrimaryWaitMs = 250;  // of one attempt to connect, for the search
inline constexpr int64_t kMapLookMs = 1'000;    // between two looks for a newer map, while no primary is found
inline constexpr int64_t kStragglerMs = 100;    // for the other replicas, once one has given a useful answer

}  // namespace voldfs::client
