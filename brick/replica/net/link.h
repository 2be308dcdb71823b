#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <span>

#include "brick/base/id.h"
#include "brick/base/result.h"

namespace voldfs::replica {

// What a link is for. Each kind numbers its own message types.
enum class LinkKind : uint8_t { kVotes = 1, kStream = 2, kHeal = 3, kVerify = 4, kProbe = 5, kRelay = 6 };

inline constexpr uint64_t kLinkCtimes = 1;     // records and heals carry the primary's ctimes
inline constexpr uint64_t kLinkRepair = 2;     // a secondary may refuse an update, and a heal says what explains a loss
inline constexpr uint64_t kLinkProbes = 4;     // a stream carries kStreamProbe
inline constexpr uint64_t kLinkOutOfBand = 8;  // comparisons and heals tell which copies another program has touched
inline constexpr uint64_t kLinkProvisional = 16;  // a heal after a blackout may leave data to a later one
inline constexpr uint64_t kLinkPasses = 32;       // comparisons are paced, keep cursors, and compare single names
inline constexpr uint64_t kLinkSearches = 64;     // a link for votes tells which mounts search for the primary
inline constexpr uint64_t kLinkChain = 128;       // a secondary may be told to take the records from another one
inline constexpr uint64_t kLinkCopies = 256;      // an update may name a range of another file instead of its data
inline constexpr uint64_t kLinkReferences = 512;  // a link for probes may ask about the path to a third replica
inline constexpr uint64_t kLinkMtimes = 1024;     // a comparison tells the mtime of a directory
// Those that this program knows.
inline constexpr uint64_t kLinkFeatures = kLinkCtimes | kLinkRepair | kLinkProbes | kLinkOutOfBand | kLinkProvisional |
                                          kLinkPasses | kLinkSearches | kLinkChain | kLinkCopies | kLinkReferences |
                                          kLinkMtimes;

inline constexpr size_t kMessageMax = size_t{2} << 20;  // bytes of payload

struct Message {
  uint16_t type = 0;
  std::span<const std::byte> payload;  // not aligned; valid until the next receive()
};

// Where the bytes are that a link was given to send.
struct Transit {
  uint64_t unsent = 0, in_flight = 0, acknowledged = 0;
};

// An authenticated connection between two replicas of a set, which carries messages in both directions. One thread at a
// time; wake(), shut_down() and transit() are for any thread. After an error other than EAGAIN it is of no use.
class Link {
 public:
  virtual ~Link() = default;

  virtual const Id& peer() const = 0;     // its voter id
  virtual uint64_t features() const = 0;  // that both ends know
  // Sends the parts as one message. ETIMEDOUT: the peer has taken nothing for 30 s.
  virtual Result<void> send(uint16_t type, std::initializer_list<std::span<const std::byte>> parts) = 0;
  // EAGAIN: no whole message has come within `timeout_ms` (0: do not wait), or wake() was called. A part is kept.
  virtual Result<Message> receive(int64_t timeout_ms) = 0;
  // Ends the present wait of receive(), or the next one.
  virtual void wake() = 0;
  // Makes every call fail, also one that waits.
  virtual void shut_down() = 0;
  virtual Transit transit() const { return {}; }
};

// Connects to a replica of the set, named by its voter id or its id in the map. Gives up within a second or two.
using Dialer = std::function<Result<std::unique_ptr<Link>>(const Id& replica, LinkKind kind)>;

}  // namespace voldfs::replica
