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

// What the primary knows about one secondary (a member of the MemberTable), copied at one moment.
struct MemberState {
  PeerState peer;          // Whether the primary is connecting to it, healing it, or streaming updates to it.
  FollowerState follower;  // How far it has applied the stream, according to its reports.
  Health health = Health::kFailed;
  // Whether it is on the view's in-sync list, which means that replies to clients wait for it. A secondary can fail and
  // still be on the list. Health::kCurrent says that it actually follows the stream.
  bool is_in_sync = false;
  int64_t in_sync_for_ms = 0;
  // Why the secondary is slow, which means that it applies updates much later than the other replicas. A slow secondary
  // is taken off the in-sync list if the set can serve without it.
  Slowness slowness = Slowness::kNone;
  // Whether `slowness` or `reads_slowly` has been set at any time in this term.
  bool was_slow = false;
  // Whether its DiskMeter has reported a high read latency within the last Timeouts::slow_hand_overs_ms().
  bool reads_slowly = false;
  // How long its oldest unfinished update or sync has been waiting.
  int64_t wait_ms = 0;

  // Returns whether the secondary is on the in-sync list and is current (it follows the stream and has every
  // acknowledged change), so that it could become the primary at once.
  bool can_take_over() const { return is_in_sync && health == Health::kCurrent; }
};

// The primary's connections to one secondary, and what it has observed about that secondary in this term. A point in
// time is on the clock of boottime_ms(), and is 0 if the event has not happened.
struct Member {
  Member(Term& term, const Id& id, std::function<void()> on_change, std::function<bool()> has_spare)
      : replica(id), peer(term, id, std::move(on_change), std::move(has_spare)), probe(term.context.dial, id) {}

  // Its id in the volume map. Views use its voter id instead, which changes whenever its directory is initialized.
  const Id replica;
  Peer peer;            // The thread that streams updates to the secondary, or heals it.
  LinkProbe probe;      // Tests the speed of the network link to it.
  Probation probation;  // Delays its return to the in-sync list after repeated failures.

  // MemberTable::note_changes() maintains these.
  int64_t in_sync_since_ms = 0;  // When it joined the in-sync list, or 0 while it is not on the list.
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

// Returns whether an operation that started at `since_ms` has waited for a disk for longer than `limit_ms`. A busy disk
// has not failed, so the wait counts only from `disk_worked_ms`, the last time that the disk completed other requests
// at a healthy rate. A total wait of more than kWorkingDiskHangs times `limit_ms` always counts as hung.
bool is_hung(int64_t since_ms, int64_t disk_worked_ms, int64_t limit_ms);

// Returns the voter id in `voters` that belongs to `replica`, or a null Id if there is none.
Id voter_for(const std::vector<Id>& voters, const Id& replica);

// Lists the secondaries of a primary, and determines the health of each one. The table contains a Member for every
// other data replica in the volume map, in the order of the map, which is also the order of preference for the primary
// role. The table is a part of the Membership, which decides which secondaries are on the in-sync list.
//
// This class has no lock of its own. Its owner, the Membership, calls it only while it holds its lock.
class MemberTable {
 public:
  // Each Peer calls `on_change` when the view may have to change, and calls `has_spare` to learn whether another
  // secondary responds and has a complete copy.
  MemberTable(Term& term, std::function<void()> on_change, std::function<bool()> has_spare);

  std::list<Member>& members() { return members_; }
  const std::list<Member>& members() const { return members_; }
  // The newest view (the set's agreed primary, voters and in-sync list) of this term that a quorum has stored.
  const View& view() const { return view_; }
  void set_view(const View& view) { view_ = view; }
  // The voters that respond to heartbeats.
  const std::vector<Id>& reachable() const { return reachable_; }
  void set_reachable(const std::vector<Id>& reachable) { reachable_ = reachable; }
  // Restarts the timeouts for stalled streams and hung disks. Call it when the primary itself was cut off or paused,
  // because the secondaries are not to blame for that time.
  void restart_timeouts(int64_t now_ms) { watching_since_ms_ = now_ms; }

  // Adds and removes members to match `goal`, which lists the replicas in the volume map. The call does not wait for
  // the threads of a removed member.
  void follow_map(const SetGoal& goal);
  // Asks all peers to stop, and returns all members. Their destructors wait for threads that may need the Membership's
  // lock, so the caller must release that lock before it destroys them.
  std::list<Member> stop_all();
  // Does two things for `member`, given its state_of(). It records whether the member has joined or left the in-sync
  // list, and updates its probation. It also drops the member's connection if the stream or the heal has stalled, so
  // that the Peer reconnects.
  void note_changes(Member& member, const MemberState& state);

  MemberState state_of(const Member& member) const;
  // Returns whether the stream has made no progress for so long that the network is suspect.
  bool is_stalled(const FollowerState& follower) const;
  // Returns whether the primary and the secondaries that can_take_over() are fewer than the set needs to serve.
  bool lacks_minimum() const;
  // Returns the voter id of a secondary that can_take_over(), or a null Id if there is none. It prefers one that stays
  // in the set, is not slow, does not read slowly, and is not provisional (see PeerState). Among those, it prefers one
  // that has not stepped down because mounts could not reach it, and then the first in the map.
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
