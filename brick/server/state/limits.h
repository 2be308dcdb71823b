#pragma once

#include <cstddef>
#include <cstdint>

#include "brick/wire/types.h"

// Every bound of the server that is no option. What happens at a bound stands beside it.
namespace voldfs::server {

// Connections and lanes
// Of all sessions. Beyond, one that has kConnectionsAlways gets no further ones, EUSERS at the handshake: however busy
// others are, each has its control connection, one to reclaim by and one for requests.
inline constexpr uint32_t kConnectionsMaxDefault = 4096;
// But a connection that was silent for so long gives way to a new one: its client, which would have closed it by now
// (ClientOptions::idle_close_ms), has been cut off.
inline constexpr uint32_t kSilentMsDefault = 12'000;
inline constexpr uint32_t kConnectionsAlways = 3;
inline constexpr uint32_t kConnectionsPerSessionMax = wire::kSlotsMax + 8;  // beyond: EUSERS at the handshake
inline constexpr uint32_t kUnauthenticatedMax = 256;  // TCP connections in the handshake; beyond: the oldest is closed
inline constexpr int64_t kHandshakeMs = 5'000;        // to its end; then closed
inline constexpr int64_t kFrameMs = 30'000;     // until a request's front is there, then for each piece of its payload
inline constexpr int64_t kSendMs = 30'000;      // that a peer takes nothing of a reply; then closed
inline constexpr int64_t kLastReplyMs = 2'000;  // for replies under way when the brick stops; then closed
inline constexpr int64_t kHandoverReplyMs = 200;  // the same at a primary, whose successor is waiting
inline constexpr int64_t kTellFullMs = 60'000;  // between two warnings of connections that were refused
inline constexpr int64_t kResendLogMs = 1'000;  // between two log lines about requests that were sent again
inline constexpr size_t kLaneStack = 256 * 1024;
inline constexpr unsigned kLaneRingEntries = 8;
inline constexpr size_t kLaneInput = 8 * 1024;  // any request's header and front, or a small whole one
inline constexpr size_t kSmallRead = 8 * 1024;  // up to here it needs no payload buffer
inline constexpr int kListenBacklog = 512;
inline constexpr size_t kSpreadTransfer = 128 * 1024;  // payload from which a lane may leave its client's CPU
inline constexpr int kUnixSocketBuffer = 4 << 20;

// Payload buffers of wire::kDataMax bytes, shared by all lanes; a lane that finds none waits, and gets a further one if
// none comes back.
inline constexpr size_t kPayloadBuffers = 32, kPayloadBuffersMax = 512;
inline constexpr uint32_t kPayloadWaitMs = 100;

// Sessions
inline constexpr size_t kSessionsMax = 1024;  // beyond: EUSERS at the handshake
// Of one key that may only read snapshots, so that its holder cannot shut mounts out. Beyond: EUSERS.
inline constexpr size_t kSessionsOfSnapshotsKeyMax = 64;
// All such keys together get these connections, and payload buffers of their own.
inline constexpr uint32_t kSnapshotReaderConnectionsMax = 1024;
inline constexpr size_t kSnapshotReaderBuffersMax = 128;
inline constexpr uint32_t kLeaseMsDefault = 20'000;
inline constexpr int64_t kTestPathsMs = 3'000;   // after a client's report of lost frames, the others are told to test
inline constexpr int64_t kHousekeepingMs = 200;  // between two looks at leases and grace
// The grace period is prolonged while clients reclaim: until none has for a quarter of it, at most to ten times its
// length.
inline constexpr int64_t kGraceQuietShare = 4, kGracesMax = 10;
// A primary admits changes without a client that has gathered writes, when it has served for so long without a reclaim.
inline constexpr int64_t kWriterReturnMs = 3'000;
inline constexpr int64_t kGraceAnswerMs = 2'000;      // that a request with a payload waits for its end; then kGrace
inline constexpr int64_t kTombstoneSweepMs = 14'000;  // between two buckets of tombstones; all 256: an hour
inline constexpr int64_t kSlotWaitMs = 1'000;         // for a slot's running request; then kSlotBusy

// Grants that are out at a time; beyond: answers without one. From kLeasesCrowded on old ones are asked back.
inline constexpr size_t kLeasesMax = 131'072;
inline constexpr size_t kLeasesCrowded = kLeasesMax / 8 * 7;

// Locks
inline constexpr size_t kLocksPerSessionMax = 65'536;  // ranges held or waited for; beyond: ENOLCK, for unlocks too

// Notifications of a session. All its waits for locks may end at once, however well the client listens.
inline constexpr size_t kNotificationsMax = kLocksPerSessionMax + 4096;  // not acknowledged; beyond: the session ends
// Sent and not acknowledged; beyond: the next ones wait here. A socket holds as many acknowledgements: the brick does
// not read them while it sends.
inline constexpr size_t kNotificationsSentMax = 256;

}  // namespace voldfs::server
