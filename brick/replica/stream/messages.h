#pragma once

#include <cstdint>
#include <vector>

#include "brick/replica/net/link.h"
#include "brick/replica/stream/record.h"
#include "brick/server/state/replica_set.h"

// What a primary and a secondary tell each other (docs/reference/replica-stream.md).
namespace voldfs::replica {

// The first two begin a primary's links, but those for votes and probes. A kRelay link has no greeting.
enum StreamMessage : uint16_t {
  kStreamOpening = 256,   // Opening; then on a kVerify link items that are to be healed, on a kRelay link a Position
  kStreamGreeting = 257,  // Greeting
  kStreamRecords = 258,   // u64: no replica needs the records up to this index again; then records
  kStreamReport = 259,    // ReportHead; then u64 each: the indexes of the syncs under way, ascending
  kStreamProbe = 260,     // bytes without meaning, which a path that drops large frames does not deliver
  kStreamMiddle = 261,    // Id: the voter from which to take the next records; none: from the primary again
  kStreamDigest = 262,    // RangeDigest
};

struct Opening {
  Id lineage;
  uint64_t term;
  uint64_t attempt;  // ascends within the term, so that a link that was delayed cannot displace a newer one
};
static_assert(sizeof(Opening) == 32);

struct Greeting {
  enum class Answer : uint8_t { kAccepted = 1, kOtherTerm = 2, kUnavailable = 3 };

  Position position;
  Answer answer;
  Condition condition;
  uint8_t is_full;       // 1: an update has failed for lack of room
  uint8_t has_refused;   // 1: it refuses the next record of this term, and an InodeKey follows: the conflict's obstacle
  uint8_t is_confirmed;  // 1: a stored digest vouches for the size of the file whose update it refuses
  uint8_t may_defer;     // 1: its disk has all that it has synced, so a heal may be provisional
  uint8_t reserved[2];
};
static_assert(sizeof(Greeting) == 24);

// What a secondary has read for a kCover record with a FileRange. It comes before the report that completes the record.
struct RangeDigest {
  uint64_t index;  // of the record
  uint64_t digest;
};
static_assert(sizeof(RangeDigest) == 16);

struct ReportHead {
  uint64_t applied = 0;   // index
  Position checkpointed;  // of the last checkpoint that is complete
  uint64_t unwritten_bytes = 0;
  server::ReplicaSet::Room room;
  uint64_t is_stopping = 0;  // 1: it asks to be removed
};
static_assert(sizeof(ReportHead) == 88);

// How far a secondary has come.
struct Report : ReportHead {
  std::vector<uint64_t> syncing;

  // Whether it has applied every record up to `index`, and finished the syncs among them.
  bool has_completed(uint64_t index) const { return applied >= index && (syncing.empty() || syncing.front() > index); }
};

Result<void> send_report(Link& link, const Report& report);
Result<Report> parse_report(const Message& message);  // EPROTO

// The payload of the next message. EPROTO: it has another type. ETIMEDOUT.
Result<std::span<const std::byte>> expect_message(Link& link, StreamMessage type, int64_t timeout_ms);

}  // namespace voldfs::replica
