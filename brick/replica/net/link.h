#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <span>

#include "brick/base/id.h"
#include "brick/base/result.h"

// This folder contains the networking of a replica. A brick is a directory that stores part of a volume, a replica is
// one copy of a brick, and all copies together form a replica set. One of them, the primary, serves the clients. This
// header is its entry point. docs/reference/wire-protocol.md ("Links between replicas") has the byte formats.
//
// The replicas of a set talk to each other over links. A link is a separate TCP connection for one purpose, so that a
// large transfer never queues in front of a heartbeat. One replica calls a Dialer, which connects, authenticates and
// exchanges a LinkOpening. On the other replica, the Gateway accepts the connection and passes the link to the code
// that serves its kind. The Gateway also accepts the connections of clients.
//
// The other headers divide the work as follows:
//
//   links                   socket_link.h, link_opening.h, limits.h
//   outgoing connections    dialer.h, peer_connection.h, map_relay.h
//   incoming connections    gateway.h, gateway_connection.h, read_service.h, primary_searches.h
//   testing network paths   link_probe.h, peer_paths.h
namespace voldfs::replica {

// The purpose of a link. Each kind defines its own message types.
//
//   kVotes    carries the heartbeats by which the replicas elect their primary (view/).
//   kStream   carries the primary's changes to a secondary (stream/).
//   kHeal     brings a secondary that is out of sync up to date (heal/).
//   kVerify   compares the copies of the replicas (verify/).
//   kProbe    measures the speed of the network path (link_probe.h).
//   kRelay    forwards the stream from one secondary to another (stream/relay.h).
enum class LinkKind : uint8_t { kVotes = 1, kStream = 2, kHeal = 3, kVerify = 4, kProbe = 5, kRelay = 6 };

// The feature bits below let replicas of different releases work together. A link uses a feature only if both ends
// support it. With kLinkCtimes, the stream and heals carry the primary's ctimes.
inline constexpr uint64_t kLinkCtimes = 1;

// A secondary may refuse an update that conflicts with its copy, and a heal says which logged changes explain the data
// that the heal replaces.
inline constexpr uint64_t kLinkRepair = 2;

// The stream carries kStreamProbe messages, which detect a path that drops large frames.
inline constexpr uint64_t kLinkProbes = 4;

// Comparisons and heals report which copies another program has modified directly in the brick.
inline constexpr uint64_t kLinkOutOfBand = 8;

// After a total power loss, a heal may leave some data to a second heal.
inline constexpr uint64_t kLinkProvisional = 16;

// Comparisons are throttled, store their progress, and can compare single names.
inline constexpr uint64_t kLinkPasses = 32;

// A kVotes link reports which mounts (clients) are searching for the primary.
inline constexpr uint64_t kLinkSearches = 64;

// The primary may tell a secondary to fetch the stream from another secondary.
inline constexpr uint64_t kLinkChain = 128;

// An update may name a range of a file to copy from, instead of carrying the data.
inline constexpr uint64_t kLinkCopies = 256;

// A kProbe link may ask the peer to measure its path to a third replica.
inline constexpr uint64_t kLinkReferences = 512;

// A comparison reports the mtime of a directory.
inline constexpr uint64_t kLinkMtimes = 1024;

// An update may clone a range of a file, a report says whether the secondary can do that, and a heal announces whether
// it may be provisional.
inline constexpr uint64_t kLinkClones = 2048;

// All features that this release supports.
inline constexpr uint64_t kLinkFeatures = kLinkCtimes | kLinkRepair | kLinkProbes | kLinkOutOfBand | kLinkProvisional |
                                          kLinkPasses | kLinkSearches | kLinkChain | kLinkCopies | kLinkReferences |
                                          kLinkMtimes | kLinkClones;

// The maximum size of a message's payload, in bytes.
inline constexpr size_t kMessageMax = size_t{2} << 20;

struct Message {
  uint16_t type = 0;
  std::span<const std::byte> payload;  // The bytes are not aligned, and are valid until the next receive().
};

// The progress of the bytes that were sent on a link. `unsent` bytes are still in the socket's queue, `in_flight` bytes
// are on the network, and `acknowledged` is the total that the peer's TCP has confirmed.
struct Transit {
  uint64_t unsent = 0, in_flight = 0, acknowledged = 0;
};

// An authenticated connection between two replicas of a set, which carries messages reliably and in order in both
// directions. SocketLink is the implementation; the protocols depend only on this interface, so that tests can
// substitute their own.
//
// The calls block, and only one thread at a time may use a link. As an exception, any thread may call wake(),
// shut_down() and transit(). After any error other than EAGAIN, the link is unusable.
class Link {
 public:
  virtual ~Link() = default;

  // Returns the voter id of the other replica, which is its id in elections and changes when it is initialized again.
  virtual const Id& peer() const = 0;

  // Returns the feature bits that both ends support.
  virtual uint64_t features() const = 0;

  // Sends the concatenation of `parts` as one message. Fails with ETIMEDOUT if the peer accepts no data for 30 s.
  virtual Result<void> send(uint16_t type, std::initializer_list<std::span<const std::byte>> parts) = 0;

  // Returns the next message. Fails with EAGAIN if no complete message arrives within `timeout_ms`, or if wake() was
  // called. A timeout of 0 does not wait. A partly received message is kept for the next call.
  virtual Result<Message> receive(int64_t timeout_ms) = 0;

  // Interrupts the current wait in receive(), or the next one if no thread is waiting.
  virtual void wake() = 0;

  // Makes all further calls of send() and receive() fail, as well as a call that is blocked.
  virtual void shut_down() = 0;

  // Returns zeros if the numbers are not available.
  virtual Transit transit() const { return {}; }
};

// Opens a link to a replica of the set, which is identified by its voter id or by its id in the volume map (the
// volume's configuration). The call blocks, and gives up within a second or two.
using Dialer = std::function<Result<std::unique_ptr<Link>>(const Id& replica, LinkKind kind)>;

}  // namespace voldfs::replica
