#pragma once

#include <cstdint>
#include <optional>

#include "brick/base/id.h"
#include "brick/replica/view/disk_load.h"
#include "brick/replica/view/position.h"
#include "brick/replica/view/view.h"

namespace voldfs::replica::views {

// What a replica keeps in its view file.
struct VoteRecord {
  uint64_t promised = 0;     // it refuses lower terms
  Id promised_to;            // the candidate or primary of that term
  std::optional<View> view;  // nothing: the replica is blank

  ViewStamp stamp() const { return view ? view->stamp() : ViewStamp{}; }
  bool has_promised(uint64_t term, const Id& to) const { return promised == term && promised_to == to; }
  // Whether it has heard of a forced promotion of another replica.
  bool is_superseded() const { return view && generation_of(promised) > view->generation(); }

  friend bool operator==(const VoteRecord&, const VoteRecord&) = default;
};

// How far a replica has come on its disk. Only a rollback takes it behind that.
struct Watermark {
  uint64_t promised = 0;
  ViewStamp view{};
  Position checkpoint{};

  Watermark joined(const Watermark& other) const {
    return {std::max(promised, other.promised), std::max(view, other.view), std::max(checkpoint, other.checkpoint)};
  }
  friend bool operator==(const Watermark&, const Watermark&) = default;
};

// Goes ahead of the first heartbeat on a link, and is sent again when it changes.
struct Watermarks {
  Watermark sender, receiver;
  friend bool operator==(const Watermarks&, const Watermarks&) = default;
};
static_assert(sizeof(Watermarks) == 80);

// What a replica claims to be in the term that it has promised.
enum class Claim : uint8_t {
  kNone = 0,       // if the term was its own, the term is over
  kCandidate = 1,  // it asks for promises
  kPrimary = 2,    // it asks all to store its view
};

// The part of a replica's state whose changes the others hear of at once.
struct Report {
  VoteRecord stored;  // synced
  Claim claim = Claim::kNone;
  bool wants_lease = false;
  Id bound_to;  // for now it promises nothing to any other; none: it is free
  bool can_store = true;
  bool is_eligible = false;  // it would stand if there were no better candidate
  uint8_t rank = 0;          // its place in the map
  Condition condition = Condition::kUnusable;
  Id successor;  // named by a primary that has resigned

  friend bool operator==(const Report&, const Report&) = default;
};

// The protocol's only message, as request and as reply. It holds the sender's whole state, so it may be lost, repeated
// or overtaken.
struct Heartbeat {
  Report report;
  Position position;
  // When the request was sent, on its sender's clock. A reply repeats that of the last request.
  int64_t asked_ms = 0;
  // Until when the sender supports the lease of stored.promised_to, on that primary's clock. 0: it does not.
  int64_t lease_end_ms = 0;
  DiskLoad load{};

  friend bool operator==(const Heartbeat&, const Heartbeat&) = default;
};

}  // namespace voldfs::replica::views
