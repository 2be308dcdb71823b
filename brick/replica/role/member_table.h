#pragma once

#include <functional>
#include <list>
#include <vector>

#include "brick/replica/net/link_probe.h"
#include "brick/replica/role/lag_tracker.h"
#include "brick/replica/role/peer.h"
#include "brick/replica/role/probation.h"
#include "brick/replica/role/view_plan.h"

namespace voldfs::replica {

// A snapshot of what the primary knows about one secondary.
struct MemberState {
  PeerState peer;
  FollowerState follower;
  Health health = Health::kFailed;
  bool is_in_sync = false;
  int64_t in_sync_for_ms = 0;
  // Why the secondary counts as slow. A slow secondary is kept out of sync if the set can do without it.
  Slowness slowness = Slowness::kNone;
  // Whether it has been slow, or has read slowly, at any time in this term.
  bool was_slow = false;
  // Whether its disk has read slowly within the last Timeouts::slow_hand_overs_ms().
  bool reads_slowly = false;
  // How long its oldest unfinished work has been waiting.
  int64_t wait_ms = 0;

  // Returns whether it has every acknowledged change, and so could become the primary at once.
  bool can_take_over() const { return is_in_sync && health == Health::kCurrent; }
};

// The primary's connections to one secondary, and what it has observed about that secondary in this term. A point in
// time is on the clock of boottime_ms(), and is 0 if the event has not happened.
struct Member {
  Member(Term& term, const Id& id, std::function<void()> on_change, std::function<bool()> has_spare)
      : replica(id), peer(term, id, std::move(on_change), std::move(has_spare)), probe(term.context.dial, id) {}

  const Id replica;  // This is its id in the volume map, not its voter id.
  Peer peer;
  LinkProbe probe;
  Probation probation;

  // MemberTable::note_changes() maintains these.
  int64_t in_sync_since_ms = 0;  // It is 0 while the secondary is out of sync.
  bool was_reachable = false;
  uint64_t heal_work = 0;     // The sum of the progress counters of its heal.
  int64_t heal_moved_ms = 0;  // When that sum last changed.

  // The SlownessMonitor maintains these.
  LagTracker lag;
  int64_t disk_worked_ms = 0;  // When its disk last completed requests at a healthy rate.
  int64_t read_slowly_ms = 0;  // When its disk was last reported to read slowly.
  Slowness slowness = Slowness::kNone;
  int64_t slow_ms = 0;  // When it was last found slow.
};

// Returns whether work that has been waiting for a disk since `since_ms` has exceeded `limit_ms`. A disk that is merely
// busy has not failed, so the time counts from `disk_worked_ms` if that is later, up to kWorkingDiskHangs times the
// limit.
bool is_hung(int64_t since_ms, int64_t disk_worked_ms, int64_t limit_ms);

// Returns the element of `voters` that belongs to `replica`, or none.
Id voter_for(const std::vector<Id>& voters, const Id& replica);

// Lists the secondaries of a primary, and determines the health of each one. The table contains a Member for every
// other data replica in the volume map, in the map's order of preference. The other parts of the Membership base their
// decisions on it.
//
// This class has no lock of its own. Its owner, the Membership, calls it only while it holds its lock.
class MemberTable {
 public:
  // Each Peer gets a copy of `on_change` and `has_spare`.
  MemberTable(Term& term, std::function<void()> on_change, std::function<bool()> has_spare);

  std::list<Member>& members() { return members_; }
  const std::list<Member>& members() const { return members_; }
  // The newest view of this term that a quorum has stored.
  const View& view() const { return view_; }
  void set_view(const View& view) { view_ = view; }
  // The voters that respond to heartbeats.
  const std::vector<Id>& reachable() const { return reachable_; }
  void set_reachable(const std::vector<Id>& reachable) { reachable_ = reachable; }
  // Restarts the timeouts for stalled streams and hung disks. Call it when the primary itself was cut off or paused,
  // because the secondaries are not to blame for that time.
  void restart_timeouts(int64_t now_ms) { watching_since_ms_ = now_ms; }

  // Adds and removes members to match the map. It does not wait for the threads of a removed member.
  void follow_map(const SetGoal& goal);
  // Asks all peers to stop, and returns all members. Their destructors wait for threads that may need the Membership's
  // lock, so the caller must release that lock before it destroys them.
  std::list<Member> stop_all();
  // Records that the member has joined or left the view, and reconnects it if its stream or its heal has stalled.
  void note_changes(Member& member, const MemberState& state);

  MemberState state_of(const Member& member) const;
  // Returns whether the stream has made no progress for so long that the network is suspect.
  bool is_stalled(const FollowerState& follower) const;
  // Returns whether fewer replicas are in sync and current than the set needs to serve.
  bool lacks_minimum() const;
  // Implements Membership::best_successor().
  Id best_successor(const SetGoal& goal) const;

 private:
  void watch_heal(Member& member, const PeerState& peer) const;
  Health health_of(const Member& member, const MemberState& state) const;

  Term& term_;
  const Timeouts timeouts_;
  const std::function<void()> on_change_;
  const std::function<bool()> has_spare_;
  std::list<Member> members_;
  std::list<Member> former_;  // These have been removed, but their threads are still running.
  View view_;
  std::vector<Id> reachable_;
  int64_t watching_since_ms_;
};

}  // namespace voldfs::replica
