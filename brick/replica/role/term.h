#pragma once

#include <atomic>

#include "brick/base/mutex.h"
#include "brick/replica/role/context.h"
#include "brick/replica/role/upload_meter.h"
#include "brick/replica/stream/sequencer.h"
#include "brick/replica/tree/deferred_ranges.h"

namespace voldfs::replica {

class DamageResponse;

// The state that the components of a Primary share during one term, which is the period from a replica's election until
// it gives up the primary role. The Primary owns the Term, and passes a reference to each component, so that the
// components need not know the Primary. State that must outlast the term is in the Context. Every member may be used on
// any thread.
struct Term {
  // The Sequencer calls `disk_failed` when the primary's disk fails. `response` is only stored, so the Primary can pass
  // a member that it constructs later. From the start, replies wait for the secondaries on the in-sync list of
  // `elected`.
  Term(Context& shared, View elected, std::function<void()> disk_failed, DamageResponse& response)
      : context(shared),
        first_view(std::move(elected)),
        commits(context.copy.buffer(), [this] { return context.voter.has_lease(first_view.term); }),
        sequencer(context.copy, commits, std::move(disk_failed)),
        damage(response) {
    commits.set_awaited(first_view, {});
  }

  // Returns whether this term is still running, that is, whether the Voter's `state` names this replica as its primary.
  bool lasts_in(const VoterState& state) const { return state.led && state.led->term == first_view.term; }

  // Returns whether the primary's files contain exactly the changes in its stream of updates and its disk works, so
  // that others may be healed from it.
  bool is_intact() const { return !sequencer.has_failed() && context.copy.is_exact() && context.is_disk_ok(); }

  Context& context;
  // The view with which this replica was elected. The Voter has the later views.
  const View first_view;
  // Whether this term follows a loss of power on all available replicas. Elections prefer a replica that has kept its
  // unsynced changes, so if the winner has lost them, the others have too. A winner that lost them through a failed
  // sync does not count. After such a power loss, only synced changes are guaranteed to exist, and the view has a new
  // boot id, which tells the clients so.
  const bool follows_total_power_loss =
      context.copy.journal().state().condition == Condition::kLostCache && !context.copy.journal().has_failed_sync();
  CommitTracker commits;    // Holds back replies until the secondaries have applied the updates.
  Sequencer sequencer;      // Puts the primary's changes in order, and appends them to the stream.
  DeferredRanges deferred;  // The file data whose comparison a heal has postponed after a total power loss.
  DamageResponse& damage;   // Decides what to do when a copy is unreadable or differs from the others.
  // A Peer (the primary's thread for one secondary) holds this lock while it heals a secondary whose copy is usable,
  // meaning outdated but neither empty nor partly healed. A copy is unusable during its heal, so such secondaries are
  // healed one at a time. A short heal may proceed without the lock if it has waited too long.
  Mutex<LockLevel::kHealTurn> healing;
  // Set when an inode is suspected of damage or a sweep is requested, and cleared when the Verifier is idle. While it
  // is set, a replica that is being removed from the set stays, because it may have the only intact copy of a file.
  std::atomic<bool> needs_comparison{false};
  // Counts the links that the primary has opened, and so numbers them. The first message on a link carries the number
  // (Opening::attempt), so that a secondary can tell which link is the newest.
  std::atomic<uint64_t> attempts{0};
  // The bytes exchanged with clients over TCP since the SlownessMonitor last reset this counter.
  std::atomic<uint64_t> client_bytes{0};
  UploadMeter uploads;  // How much data each client host has recently sent to the primary.
};

}  // namespace voldfs::replica
