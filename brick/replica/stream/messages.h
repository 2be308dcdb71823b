#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "brick/base/disk/reflink.h"
#include "brick/replica/net/link.h"
#include "brick/replica/stream/record.h"
#include "brick/server/state/replica_set.h"

// The messages that the primary of a replica set and its secondaries exchange (docs/reference/replica-stream.md).
//
// The primary starts a kStream, kHeal or kVerify link with an Opening, and the secondary answers with a Greeting. On a
// kStream link the primary then sends records, which describe its changes, and the secondary sends Reports. A kRelay
// link between two secondaries starts with an Opening too, but has no Greeting. The structures with a static_assert are
// sent as they are in memory, so their layout must not change.
namespace voldfs::replica {

// The message types. Each comment describes the payload.
enum StreamMessage : uint16_t {
  // An Opening. On a kVerify link, items that need a heal may follow. On a kRelay link, a Position follows.
  kStreamOpening = 256,
  kStreamGreeting = 257,  // A Greeting.
  // A u64 index up to which no replica needs the records again, followed by any number of whole records.
  kStreamRecords = 258,
  // A ReportHead, followed by Report::syncing as u64 values.
  kStreamReport = 259,
  // Filler bytes, which a network path that drops large frames fails to deliver.
  kStreamProbe = 260,
  // The voter id (the id in elections) of the secondary that will relay the next records, or zeros if the primary sends
  // them again.
  kStreamMiddle = 261,
  kStreamDigest = 262,  // A RangeDigest.
};

// Identifies the primary's term (election number), so that a secondary can reject a primary that has been replaced.
struct Opening {
  Id lineage;  // The random id of the replica set.
  uint64_t term;
  uint64_t attempt;  // Increases with new links in a term, so that a delayed link cannot displace a newer one.
};
static_assert(sizeof(Opening) == 32);

// The secondary's answer to an Opening. The primary decides from it whether the secondary can continue with the stream
// or needs a heal, which compares the files and copies the differences. Each flag is 0 or 1.
struct Greeting {
  // kOtherTerm means that the secondary does not follow this term, or has seen a later attempt. kUnavailable means that
  // it cannot take the link at present, for example because it is stopping or its disk has failed.
  enum class Answer : uint8_t { kAccepted = 1, kOtherTerm = 2, kUnavailable = 3 };

  Position position;  // The last change that the secondary's copy contains.
  Answer answer;
  Condition condition;  // How reliably the copy matches `position`.
  uint8_t is_full;      // An update has failed for lack of disk space.
  // The next record of this term conflicts with the secondary's copy. The greeting is then followed by the InodeKey of
  // the inode that is in the way, or by zeros.
  uint8_t has_refused;
  // A digest from an earlier comparison confirms the secondary's size of the file in the refused update.
  uint8_t is_confirmed;
  // The disk still has everything that the secondary has synced. After a total power loss, a heal may therefore leave
  // the comparison of unsynced data for later (a provisional heal).
  uint8_t may_defer;
  uint8_t reserved[2];
};
static_assert(sizeof(Greeting) == 24);

// The digest of the bytes that a secondary has read for a kCover record with a FileRange, which is the source of an
// upcoming copy. It is sent before the report that shows the record as complete.
struct RangeDigest {
  uint64_t index;  // The index of the kCover record.
  uint64_t digest;
};
static_assert(sizeof(RangeDigest) == 16);

// The fixed-size part of a Report.
struct ReportHead {
  uint64_t applied = 0;                 // The index of the last record that was applied.
  Position checkpointed;                // The position of the last completed checkpoint (a sync of all files).
  uint64_t unwritten_bytes = 0;         // The data in the page cache that is not written back yet.
  server::ReplicaSet::Room room;        // The size and free space of the secondary's file system.
  uint8_t is_stopping = 0;              // 1 if the secondary is shutting down and asks to be removed.
  Reflinks reflinks = Reflinks::kNone;  // How it can follow kClone updates. This requires kLinkClones.
  std::array<uint8_t, 6> zeros{};
};
static_assert(sizeof(ReportHead) == 88);

// Tells the primary how far a secondary has come.
struct Report : ReportHead {
  // The indexes of the applied records whose sync or prefetch is still running, in ascending order.
  std::vector<uint64_t> syncing;

  // Returns true if the secondary has applied every record up to `index`, and has finished the syncs among them.
  bool has_completed(uint64_t index) const { return applied >= index && (syncing.empty() || syncing.front() > index); }
};

Result<void> send_report(Link& link, const Report& report);

// Fails with EPROTO if the message is not a well-formed report.
Result<Report> parse_report(const Message& message);

// Receives the next message and returns its payload, which is valid until the link receives again. Fails with EPROTO if
// the message has another type, with ETIMEDOUT if none arrives in time, or with the link's error.
Result<std::span<const std::byte>> expect_message(Link& link, StreamMessage type, int64_t timeout_ms);

}  // namespace voldfs::replica
