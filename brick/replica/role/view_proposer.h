#pragma once

#include <atomic>
#include <span>

#include "brick/replica/role/conflict_handler.h"
#include "brick/replica/role/member_table.h"

namespace voldfs::replica {

// Decides which secondaries join and leave the in-sync list (the replicas that every reply waits for), and proposes the
// resulting views to the Voter (docs/design/views.md). A view is the state that the replicas of a set agree on, and
// takes effect once a quorum has stored it. The proposer runs on the primary. It collects the facts about the
// secondaries, and plan_view() computes the view from them.
//
// A replica on that list must have every acknowledged change. The proposer therefore makes replies wait for a secondary
// before it proposes to add it, and lets them wait for a leaving secondary until a quorum has stored the view without
// it.
//
// This class has no lock of its own. Its owner, the Membership, calls it only while it holds its lock.
class ViewProposer {
 public:
  // All arguments must outlive this object. Any thread may set `is_scrubbed` once the scrub has finished.
  ViewProposer(Term& term, MemberTable& table, ConflictHandler& conflicts, const std::atomic<bool>& is_scrubbed)
      : term_(term),
        table_(table),
        conflicts_(conflicts),
        is_scrubbed_(is_scrubbed),
        timeouts_(term.context.timeouts) {}

  // Updates the secondaries that replies wait for, and proposes a view if one is needed. Returns whether a secondary is
  // about to join, in which case the next step should follow soon.
  // REQUIRES: The primary has its lease, and no view is being proposed.
  bool step(const SetGoal& goal);

  // Requests a view with a lower minimum of in-sync replicas.
  void lower_minimum(uint32_t min_in_sync) { lowered_minimum_ = min_in_sync; }
  // Returns a secondary whose disk is full and that the set needs for that minimum, or a null Id.
  const Id& indispensable_full_member() const { return full_member_; }

 private:
  bool may_join(const Member& member, const MemberState& state) const;
  // Makes a provisional secondary leave for its second heal. It picks at most one in a call, and only if the set can
  // serve without it.
  void request_second_heal(std::span<const MemberState> states);
  void propose(const SetGoal& goal, const SetFacts& facts);

  Term& term_;
  MemberTable& table_;
  ConflictHandler& conflicts_;
  const std::atomic<bool>& is_scrubbed_;
  const Timeouts timeouts_;
  uint32_t lowered_minimum_ = 0;  // It is 0 if no request is pending.
  Id full_member_;
};

}  // namespace voldfs::replica
