#include "brick/replica/role/membership.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <list>

#include "brick/base/clock.h"

namespace voldfs::replica {

Membership::Membership(Term& term)
    : term_(term),
      timeouts_(term.context.timeouts),
      table_(
          term, [this] { wake(); }, [this] { return has_promotable_member(); }),
      slowness_(term, table_),
      chain_(term, table_),
      conflicts_(term),
      proposer_(term, table_, conflicts_, is_scrubbed_) {}

void Membership::start() {
  const SetGoal goal = goal_of(*term_.context.directory);
  const MutexLock lock(mutex_);
  table_.set_reachable(term_.context.voter.state().reachable);
  table_.follow_map(goal);
  thread_.start("membership", [this] { run(); });
}

void Membership::stop() {
  thread_.join();
  // The list is destroyed after the lock is released, because a peer may be waiting for a change that calls members().
  std::list<Member> all;
  const MutexLock lock(mutex_);
  all.splice(all.end(), table_.stop_all());
}

void Membership::retry_heals() {
  const MutexLock lock(mutex_);
  for (Member& member : table_.members()) {
    member.probation.reset();
    member.peer.wake();
  }
}

void Membership::expect_removal(const Id& voter) {
  const MutexLock lock(mutex_);
  for (Member& member : table_.members())
    if (is_same_replica(voter, member.replica) && member.in_sync_since_ms != 0) member.probation.expect_removal();
}

void Membership::lower_minimum(uint32_t min_in_sync) {
  const MutexLock lock(mutex_);
  proposer_.lower_minimum(min_in_sync);
  wake();
}

void Membership::note_scrubbed() {
  is_scrubbed_ = true;
  wake();
}

std::vector<MemberState> Membership::members() const {
  const MutexLock lock(mutex_);
  std::vector<MemberState> states;
  states.reserve(table_.members().size());
  for (const Member& member : table_.members()) states.push_back(table_.state_of(member));
  return states;
}

Id Membership::best_successor() const {
  const SetGoal goal = goal_of(*term_.context.directory);
  const MutexLock lock(mutex_);
  return table_.best_successor(goal);
}

Id Membership::indispensable_full_member() const {
  const MutexLock lock(mutex_);
  return proposer_.indispensable_full_member();
}

std::optional<LostConflict> Membership::lost_conflict() const {
  const MutexLock lock(mutex_);
  return conflicts_.lost_conflict();
}

bool Membership::has_promotable_member() const {
  return std::ranges::any_of(members(), [](const MemberState& member) { return member.peer.is_promotable; });
}

void Membership::run() {
  int64_t looked_ms = boottime_ms(), acts_from_ms = 0, sampled_ms = 0;
  bool had_lease = false;
  for (int64_t pause_ms = 0; thread_.wait(pause_ms);) {
    const VoterState voter = term_.context.voter.state();
    if (!term_.lasts_in(voter)) return term_.commits.close();
    const SetGoal goal = goal_of(*term_.context.directory);
    term_.commits.trim();
    const MutexLock lock(mutex_);
    table_.set_view(*voter.led);
    table_.set_reachable(voter.reachable);
    table_.follow_map(goal);
    slowness_.watch_disks();
    if (should_resign(voter)) return resign(Slowness::kDisk, goal);
    // If the lease is gone, the fault is with this replica. It is cut off, or its process was frozen.
    const bool has_lease = term_.context.voter.has_lease(table_.view().term);
    const int64_t now_ms = boottime_ms();
    had_lease |= has_lease;
    if ((had_lease && !has_lease) || now_ms - looked_ms > timeouts_.silence_ms) {
      table_.restart_timeouts(now_ms);
      acts_from_ms = now_ms + timeouts_.recovery_ms();
    }
    looked_ms = now_ms;
    const bool may_act = has_lease && now_ms >= acts_from_ms && !voter.is_proposing && !term_.commits.is_closed() &&
                         !term_.context.is_volume_stopping();
    const bool samples = now_ms - sampled_ms >= kRoleTickMs;
    if (samples) sampled_ms = now_ms;
    Slowness own = may_act && samples ? slowness_.detect_slowness() : Slowness::kNone;
    if (may_act && samples && slowness_.has_broken_port()) own = Slowness::kLink;
    if (own != Slowness::kNone && !table_.best_successor(goal).is_none() &&
        term_.context.hand_overs.spend(HandOverCause::kSlowness, kSlowHandOversMax, timeouts_.slow_hand_overs_ms()))
      return resign(own, goal);
    if (samples) chain_.update(goal, may_act);
    pause_ms = may_act && proposer_.step(goal) ? kJoinTickMs : kRoleTickMs;
  }
}

bool Membership::should_resign(const VoterState& voter) const {
  // A replica that has lost its own metadata would tell clients that their files do not exist.
  if (term_.context.copy.tree().metadata_watch().is_erased()) return true;
  // The election finds the best copy. If that is this one, the new term gives it a position to heal others from.
  const bool may_restart = term_.context.disk.is_ok() && boottime_ms() - voter.elected_ms > timeouts_.stall_ms();
  const auto can_take_over = [this](const Member& member)
                                 REQUIRES(mutex_) { return table_.state_of(member).can_take_over(); };
  if (may_restart && !term_.is_intact() && std::ranges::none_of(table_.members(), can_take_over)) return true;
  const bool has_hung = slowness_.is_own_disk_hung();
  if (voter.can_store && term_.context.disk.is_ok() && !has_hung) return false;
  return std::ranges::any_of(table_.members(), [this](const Member& member) REQUIRES(mutex_) {
    const MemberState state = table_.state_of(member);
    return state.is_in_sync && state.health != Health::kFailed;
  });
}

void Membership::resign(Slowness cause, const SetGoal& goal) {
  spdlog::warn("primary_abdicates term={} reason=\"{}\"", table_.view().term,
               cause == Slowness::kLink ? "its link is slow" : "its disk fails or hangs");
  const Id successor = table_.best_successor(goal);
  // This replica must stay out of the next term for a while, or the successor would wait for the same disk or port.
  const bool would_stall = cause == Slowness::kDisk
                               ? term_.sequencer.disk_wait_ms() != 0
                               : is_same_replica(term_.context.paths.broken_port(), term_.context.self());
  if (would_stall && !successor.is_none() && table_.view().in_sync.size() > table_.view().min_in_sync)
    term_.context.unavailable_until_ms = boottime_ms() + timeouts_.stall_ms();
  term_.sequencer.cut();
  term_.context.voter.resign(successor);
}

}  // namespace voldfs::replica
