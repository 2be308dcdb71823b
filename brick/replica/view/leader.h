#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <utility>

#include "brick/replica/view/replies.h"
#include "brick/replica/view/view.h"

namespace voldfs::replica::views {

// The end time of a lease that never expires.
inline constexpr int64_t kForever = std::numeric_limits<int64_t>::max();

// The protocol state of a replica that has won an election. It commits the views of its term (a view lists the voters,
// and the in-sync replicas for which each reply waits), and computes its lease, during which no other primary can be
// elected. A view is committed when a write quorum, which is at least half of the voters, has stored it.
//
// ViewMachine creates a Leader with the first view of the term, sends newest() in its heartbeats, and calls count()
// after every event. It destroys the object when the term ends. The class does no I/O and is not thread-safe.
//
// Only one view is proposed at a time, and a change of voters passes through a joint view that needs quorums of both
// the old and the new voters. Together, these rules ensure that the quorums of competing views always overlap.
class Leader {
 public:
  // `elected_as` says how reliable this replica's files were at the time of the election.
  Leader(View first, Condition elected_as, int64_t now_ms)
      : newest_(std::move(first)), elected_as_(elected_as), elected_ms_(now_ms) {}

  uint64_t term() const { return newest_.term; }
  Condition elected_as() const { return elected_as_; }
  int64_t elected_ms() const { return elected_ms_; }

  // Returns the view that is being proposed, or the committed view if there is no proposal.
  const View& newest() const { return newest_; }

  // Returns the newest committed view of this term, or nullopt until the first one is committed.
  const std::optional<View>& committed() const { return committed_; }
  bool is_proposing() const { return !committed_ || committed_->number != newest_.number; }

  // Returns when the lease ends, on this replica's clock. The result is 0 until the first view is committed, and
  // kForever if the leader is a write quorum by itself.
  int64_t lease_end_ms() const { return lease_end_ms_; }

  // Proposes the in_sync, voters, min_in_sync and owes_scrub of `next`. Returns false if a proposal is in progress,
  // `next` does not have the stamp (term and number) of newest(), or the resulting view would be malformed.
  bool propose(const View& next);

  // Commits newest() if enough voters have stored it, and extends the lease as far as a write quorum has granted it.
  // `stored` identifies the view in the leader's own view file.
  void count(ViewStamp stored, const Replies& replies);

  // Returns true if a write quorum has replied to requests that were sent at `since_ms` or later.
  bool is_in_contact(const Replies& replies, int64_t since_ms) const;

 private:
  // Commits newest_. If that is a joint view, also proposes the view that has only the new voters.
  void commit();
  void extend_lease(const View& view, const Replies& replies);

  View newest_;
  std::optional<View> committed_;
  Condition elected_as_;
  int64_t elected_ms_;
  int64_t lease_end_ms_ = 0;
};

}  // namespace voldfs::replica::views
