#pragma once

#include <cstdint>
#include <optional>

#include "brick/base/id.h"
#include "brick/replica/view/disk_load.h"
#include "brick/replica/view/position.h"
#include "brick/replica/view/view.h"

// The state that the replicas of a set store and exchange in order to elect their primary (docs/design/views.md). A
// term is the period of one primary, and a view (view.h) names that primary and the in-sync replicas, for which the
// primary waits before each reply. A lease is a voter's promise to elect no other primary for a short time.
// view_codec.h encodes these structures.
namespace voldfs::replica::views {

// The durable state of a replica's Paxos acceptor, which is kept in its view file. The replica refuses all terms below
// `promised`.
struct VoteRecord {
  uint64_t promised = 0;
  Id promised_to;            // The candidate or primary to which `promised` was promised.
  std::optional<View> view;  // The newest accepted view. A new replica has none, and is called blank.

  ViewStamp stamp() const { return view ? view->stamp() : ViewStamp{}; }
  bool has_promised(uint64_t term, const Id& to) const { return promised == term && promised_to == to; }

  // Returns true if the replica has learned that an administrator has promoted another replica by force.
  bool is_superseded() const { return view && generation_of(promised) > view->generation(); }

  friend bool operator==(const VoteRecord&, const VoteRecord&) = default;
};

// How far a replica's durable state has advanced: its promised term, its stored view and its last checkpoint (the
// position up to which its files are synced). None of these decreases in normal operation. The voters remember each
// other's watermarks, so a replica that finds itself behind its own watermark knows that its disk was rolled back, for
// example to a snapshot of a virtual machine.
struct Watermark {
  uint64_t promised = 0;
  ViewStamp view{};
  Position checkpoint{};

  // Returns the maximum of the two watermarks in each field.
  Watermark joined(const Watermark& other) const {
    return {std::max(promised, other.promised), std::max(view, other.view), std::max(checkpoint, other.checkpoint)};
  }
  friend bool operator==(const Watermark&, const Watermark&) = default;
};

// The message that carries the sender's own watermark, and the highest watermark that it remembers of the receiver. It
// is sent before the first heartbeat on a link, and again when it changes.
struct Watermarks {
  Watermark sender, receiver;
  friend bool operator==(const Watermarks&, const Watermarks&) = default;
};
static_assert(sizeof(Watermarks) == 80);

// The role that a replica claims in the term that it has promised.
enum class Claim : uint8_t {
  kNone = 0,       // It claims no role. If the term was its own, that term is over.
  kCandidate = 1,  // It asks the voters for their promises.
  kPrimary = 2,    // It asks all replicas to store its view.
};

// The part of a heartbeat whose changes are sent at once, without waiting for the next heartbeat interval.
struct Report {
  VoteRecord stored;  // What the sender has synced to its view file.
  Claim claim = Claim::kNone;
  bool wants_lease = false;  // True if the sender is the primary and asks for a lease.
  // The only replica for which the sender would vote at present, or the null id if the sender is free to vote for any.
  Id bound_to;
  bool can_store = true;                       // False if it cannot write its view file, or abstains after a rollback.
  bool is_eligible = false;                    // True if it would become a candidate unless a better one exists.
  uint8_t rank = 0;                            // Its place in the volume map, which breaks ties.
  Condition condition = Condition::kUnusable;  // How reliable its copy of the files is.
  Id successor;                                // The replica that a resigning primary has named, or the null id.

  friend bool operator==(const Report&, const Report&) = default;
};

// The only message of the election protocol, which serves both as a request and as a reply. It contains the sender's
// whole state, so heartbeats may be lost, duplicated or reordered, and none is ever queued or retransmitted.
struct Heartbeat {
  Report report;
  Position position;  // The last change that the sender's copy of the files contains.
  // When the request was sent, on the requester's clock. A reply repeats the value of the last request.
  int64_t asked_ms = 0;
  // The end of the lease that the sender grants to report.stored.promised_to, on that primary's clock. It is 0 if the
  // sender grants none.
  int64_t lease_end_ms = 0;
  DiskLoad load{};

  friend bool operator==(const Heartbeat&, const Heartbeat&) = default;
};

}  // namespace voldfs::replica::views
