#pragma once

#include <atomic>
#include <list>
#include <optional>
#include <span>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/net/link_probe.h"
#include "brick/replica/role/chain_planner.h"
#include "brick/replica/role/lag_tracker.h"
#include "brick/replica/role/peer.h"

namespace voldfs::replica {

// A data replica of the set, as its primary sees it now.
struct MemberState {
  PeerState peer;
  FollowerState follower;
  Health health = Health::kFailed;
  bool is_in_sync = false;
  int64_t in_sync_for_ms = 0;
  Slowness slowness = Slowness::kNone;  // why it is kept out, or would be if the set could do without it
  bool was_slow = false;                // ever in this term, in reading too
  bool reads_slowly = false;            // now, or within Timeouts::slow_hand_overs_ms()
  int64_t wait_ms = 0;                  // of its oldest work

  bool can_take_over() const { return is_in_sync && health == Health::kCurrent; }
};

// Secondaries have refused an update, and the primary's copy is the damaged one.
struct LostConflict {
  Id successor;
  std::vector<Item> items;  // of the update
};

// Keeps a primary's view in step with its secondaries and the map. It has a Peer for each of them, decides who is
// awaited, and proposes the views. It closes the commit tracker when the term is over. Its thread never touches the
// disk. Any thread.
class Membership {
 public:
  explicit Membership(Term& term);
  ~Membership() { stop(); }
  Membership(const Membership&) = delete;
  Membership& operator=(const Membership&) = delete;

  void start();
  // Waits for the peers. One thread.
  void stop();
  // The voter's state or the map has changed.
  void wake() { thread_.notify(); }
  void retry_heals();
  // The voter is about to leave for a repair, which does not count towards a probation.
  void expect_removal(const Id& voter);
  // Until more replicas are in sync again.
  void lower_minimum(uint32_t min_in_sync);
  void note_scrubbed();

  // In the map's order of preference.
  std::vector<MemberState> members() const;
  // The most preferred secondary that could take over now, or none.
  Id best_successor() const;
  // A secondary without room that the minimum does not let go. It should become the primary, where the request fails
  // with an ordinary error. None: there is no such.
  Id indispensable_full_member() const;
  // After a defeat the stream is cut, and the term has to end.
  std::optional<LostConflict> lost_conflict() const;

 private:
  struct Member {
    Member(Term& term, const Id& id, std::function<void()> on_change, std::function<bool()> has_spare)
        : replica(id), peer(term, id, std::move(on_change), std::move(has_spare)), probe(term.context.dial, id) {}

    const Id replica;
    Peer peer;
    LinkProbe probe;
    int64_t in_sync_since_ms = 0;  // 0: it is not
    int64_t removed_ms = 0;
    unsigned removals = 0;            // since it was last stable
    bool is_removal_planned = false;  // until it is in sync again
    bool was_reachable = false;
    uint64_t heal_work = 0;
    int64_t heal_moved_ms = 0;
    LagTracker pace;
    int64_t disk_worked_ms = 0;  // when its disk last completed requests as a sound one does
    int64_t read_slowly_ms = 0;  // when its disk last did; 0: never
    Slowness slowness = Slowness::kNone;
    int64_t slow_ms = 0;  // when it was last found slow; 0: never
  };

  void run();
  bool has_promotable_member() const;
  bool step(const SetGoal& goal) REQUIRES(mutex_);  // whether a replica is about to join
  bool settle_conflict(std::span<const MemberState> states, SetFacts& facts)
      REQUIRES(mutex_);  // false: the primary has lost
  void watch_disks() REQUIRES(mutex_);
  void request_second_heals(std::span<const MemberState> states) REQUIRES(mutex_);
  bool should_resign(const VoterState& voter) const REQUIRES(mutex_);
  void resign(Slowness cause, const SetGoal& goal) REQUIRES(mutex_);
  Slowness judge_paces() REQUIRES(mutex_);                                // returns the verdict on the primary
  bool is_stalled(const FollowerState& follower) const REQUIRES(mutex_);  // for long enough to suspect the network
  bool has_broken_port() REQUIRES(mutex_);      // whether the stream stalls because this replica loses large frames
  bool lacks_minimum() const REQUIRES(mutex_);  // of replicas that are in sync and answer
  void plan_chain(const SetGoal& goal, bool may_act) REQUIRES(mutex_);
  int64_t probation_ms(const Member& member) const REQUIRES(mutex_);
  Id successor_among(const SetGoal& goal) const REQUIRES(mutex_);
  void follow_map(const SetGoal& goal) REQUIRES(mutex_);
  void note_changes(Member& member, const MemberState& state) REQUIRES(mutex_);
  void watch_heal(Member& member, const PeerState& peer) const REQUIRES(mutex_);
  bool may_join(const Member& member, const MemberState& state) const REQUIRES(mutex_);
  MemberState assess(const Member& member) const REQUIRES(mutex_);
  Health health_of(const Member& member, const MemberState& state) const REQUIRES(mutex_);
  void propose(const SetGoal& goal, const SetFacts& facts) REQUIRES(mutex_);

  Term& term_;
  const Timeouts timeouts_;
  std::atomic<bool> is_scrubbed_{false};

  mutable Mutex<LockLevel::kRole> mutex_;
  std::list<Member> members_ GUARDED_BY(mutex_), former_ GUARDED_BY(mutex_);
  View stored_ GUARDED_BY(mutex_);
  std::vector<Id> reachable_ GUARDED_BY(mutex_);
  int64_t watching_since_ms_ GUARDED_BY(mutex_);
  LagTracker pace_ GUARDED_BY(mutex_);
  ChainPlanner chain_ GUARDED_BY(mutex_);
  int64_t disk_worked_ms_ GUARDED_BY(mutex_) = 0;    // as in Member
  int64_t probes_from_ms_ GUARDED_BY(mutex_) = 0;    // they rest if the primary stays on a slow link
  uint32_t lowered_minimum_ GUARDED_BY(mutex_) = 0;  // 0: none was asked for
  Id full_member_ GUARDED_BY(mutex_);
  std::optional<LostConflict> lost_conflict_ GUARDED_BY(mutex_);
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
