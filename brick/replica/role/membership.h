#pragma once

#include <atomic>
#include <optional>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/role/chain_router.h"
#include "brick/replica/role/conflict_handler.h"
#include "brick/replica/role/member_table.h"
#include "brick/replica/role/slowness_monitor.h"
#include "brick/replica/role/view_proposer.h"

namespace voldfs::replica {

// Keeps the view of a primary consistent with the health of its secondaries and with the volume map. The view is the
// state that the replicas of a set agree on, including the in-sync list, which names the replicas that every reply
// waits for. The Primary owns one Membership for its term (its time as the primary). When the term is over, the
// Membership closes the CommitTracker, which stops all replies to clients.
//
// This class provides the thread and the lock, and its parts do the work. At least every kRoleTickMs the thread
//
// 1. updates the MemberTable, which has a Peer for each secondary;
// 2. asks the SlownessMonitor for slow or hung replicas, and resigns if the primary should give up its role;
// 3. lets the ChainRouter choose the route of the stream of updates;
// 4. lets the ViewProposer add and remove secondaries, after the ConflictHandler has dealt with refused updates.
//
// The thread never accesses the disk, so it can still resign when the disk hangs and blocks all other threads.
//
// start() and stop() must be called on one thread. The other methods may be called on any thread.
class Membership {
 public:
  explicit Membership(Term& term);
  ~Membership() { stop(); }
  Membership(const Membership&) = delete;
  Membership& operator=(const Membership&) = delete;

  // Starts the peers and the thread.
  void start();
  // Stops the thread and the peers, and waits for them.
  void stop();
  // Call this when the voter's state or the map has changed.
  void wake() { thread_.notify(); }
  // Ends all probations (the delays before a secondary that has failed repeatedly may rejoin), and makes each peer try
  // again at once.
  void retry_heals();
  // Announces that the voter is about to leave for a repair. That removal does not count toward a probation.
  void expect_removal(const Id& voter);
  // Lowers the number of replicas that must be in sync for the set to serve. The minimum rises again when more replicas
  // are in sync.
  void lower_minimum(uint32_t min_in_sync);
  // Reports that the scrub, which restores lost names after a power loss, has finished. The next view does not ask for
  // one.
  void note_scrubbed();

  // Returns the secondaries in the order of the volume map, which is the order of preference for the primary role.
  std::vector<MemberState> members() const;
  // Returns the secondary that is best suited to become the primary at once, or a null Id if no secondary could. It
  // prefers one that stays in the set, is neither slow nor provisional, and has not recently stepped down because
  // mounts could not reach it. Among those, the map's order decides.
  Id best_successor() const;
  // Returns a secondary whose disk is full and that cannot be removed without going below the minimum of in-sync
  // replicas, or a null Id. That secondary should become the primary, because there a request that needs space fails
  // with an ordinary error.
  Id indispensable_full_member() const;
  // Has a value if the primary has lost a conflict over an update. No further update is then replicated, and the term
  // must end.
  std::optional<LostConflict> lost_conflict() const;

 private:
  void run();
  bool has_promotable_member() const;
  // Returns whether the primary must give up its role because its disk or its copy has failed.
  bool should_resign(const VoterState& voter) const REQUIRES(mutex_);
  void resign(Slowness cause, const SetGoal& goal) REQUIRES(mutex_);

  Term& term_;
  const Timeouts timeouts_;
  std::atomic<bool> is_scrubbed_{false};

  mutable Mutex<LockLevel::kRole> mutex_;
  MemberTable table_ GUARDED_BY(mutex_);
  SlownessMonitor slowness_ GUARDED_BY(mutex_);
  ChainRouter chain_ GUARDED_BY(mutex_);
  ConflictHandler conflicts_ GUARDED_BY(mutex_);
  ViewProposer proposer_ GUARDED_BY(mutex_);
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
