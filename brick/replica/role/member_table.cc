#include "brick/replica/role/member_table.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "brick/base/clock.h"
#include "brick/replica/net/limits.h"

namespace voldfs::replica {

namespace {

constexpr int64_t kHealStallHangs = 20;  // One step of a heal may remove a whole tree.

}  // namespace

bool is_hung(int64_t since_ms, int64_t disk_worked_ms, int64_t limit_ms) {
  const int64_t now_ms = boottime_ms();
  return now_ms - std::max(since_ms, disk_worked_ms) > limit_ms || now_ms - since_ms > kWorkingDiskHangs * limit_ms;
}

Id voter_for(const std::vector<Id>& voters, const Id& replica) {
  const auto found = std::ranges::find_if(voters, [&](const Id& voter) { return is_same_replica(voter, replica); });
  return found == voters.end() ? Id{} : *found;
}

MemberTable::MemberTable(Term& term, std::function<void()> on_change, std::function<bool()> has_spare)
    : term_(term),
      timeouts_(term.context.timeouts),
      on_change_(std::move(on_change)),
      has_spare_(std::move(has_spare)),
      view_(term.first_view),
      watching_since_ms_(boottime_ms()) {}

void MemberTable::follow_map(const SetGoal& goal) {
  std::list<Member> wanted;
  for (const ReplicaEntry& entry : goal.replicas) {
    const bool has_left = entry.is_leaving && voter_for(view_.voters, entry.id).is_none();
    if (entry.is_witness || has_left || is_same_replica(entry.id, view_.primary)) continue;
    const auto known = std::ranges::find(members_, entry.id, &Member::replica);
    if (known != members_.end()) wanted.splice(wanted.end(), members_, known);
    else if (std::ranges::count(former_, entry.id, &Member::replica) == 0)
      wanted.emplace_back(term_, entry.id, on_change_, has_spare_);
  }
  for (Member& member : members_) member.peer.stop(), member.probe.stop();
  former_.splice(former_.end(), members_);
  former_.remove_if([](const Member& member) { return member.peer.has_stopped() && member.probe.has_stopped(); });
  members_.swap(wanted);
}

std::list<Member> MemberTable::stop_all() {
  std::list<Member> all;
  all.splice(all.end(), members_);
  all.splice(all.end(), former_);
  for (Member& member : all) member.peer.stop();
  return all;
}

void MemberTable::note_changes(Member& member, const MemberState& state) {
  const int64_t now_ms = boottime_ms();
  if (state.is_in_sync && member.in_sync_since_ms == 0)
    member.in_sync_since_ms = now_ms, member.probation.note_joined();
  if (state.in_sync_for_ms >= timeouts_.stable_ms() && member.slowness == Slowness::kNone) member.probation.reset();
  if (!state.is_in_sync && std::exchange(member.in_sync_since_ms, 0) != 0) {
    const bool was_orderly =
        state.follower.report.is_stopping != 0 || state.peer.phase == PeerState::Phase::kUnavailable;
    spdlog::log(was_orderly ? spdlog::level::info : spdlog::level::warn, "replica_removed replica={} orderly={}",
                member.replica.uuid(), was_orderly);
    member.probation.note_removed(now_ms, /*is_failure=*/!was_orderly && !state.peer.refusal);
    member.peer.wake();
  }
  // After a long silence, TCP would wait as long again before it retransmits, so a new connection is faster.
  const bool is_reachable = !voter_for(reachable_, member.replica).is_none();
  const bool was_reachable = std::exchange(member.was_reachable, is_reachable);
  if (is_reachable && !was_reachable) member.peer.wake();
  const int64_t quiet_ms = now_ms - std::max(state.follower.reported_ms, state.peer.phase_began_ms);
  const bool is_lost = is_reachable ? is_hung(now_ms - quiet_ms, member.disk_worked_ms, timeouts_.stall_ms())
                                    : quiet_ms > timeouts_.silence_ms;
  if (state.follower.is_streaming && is_lost) member.peer.reconnect();
  watch_heal(member, state.peer);
}

// A target whose disk hangs keeps its link alive, and would keep the other replicas from being healed.
void MemberTable::watch_heal(Member& member, const PeerState& peer) const {
  if (peer.phase != PeerState::Phase::kHealing) return;
  const HealProgress& progress = *peer.heal.progress;
  const uint64_t work = progress.items_done.load() + progress.bytes_read.load() + progress.round.load();
  if (std::exchange(member.heal_work, work) != work) member.heal_moved_ms = boottime_ms();
  if (boottime_ms() - std::max(member.heal_moved_ms, peer.phase_began_ms) > kHealStallHangs * timeouts_.disk_hang_ms())
    member.peer.reconnect();
}

MemberState MemberTable::state_of(const Member& member) const {
  MemberState state{member.peer.state(), {}};
  if (state.peer.voter.is_none()) state.peer.voter = voter_for(view_.voters, member.replica);
  state.follower = term_.commits.follower(state.peer.voter);
  state.is_in_sync = view_.is_in_sync(state.peer.voter);
  if (state.is_in_sync && member.in_sync_since_ms != 0) state.in_sync_for_ms = boottime_ms() - member.in_sync_since_ms;
  state.health = health_of(member, state);
  state.slowness = member.slowness;
  state.was_slow = member.slow_ms != 0 || member.read_slowly_ms != 0;
  state.reads_slowly =
      member.read_slowly_ms != 0 && boottime_ms() - member.read_slowly_ms < timeouts_.slow_hand_overs_ms();
  state.wait_ms = member.lag.wait_ms();
  return state;
}

Health MemberTable::health_of(const Member& member, const MemberState& state) const {
  using Phase = PeerState::Phase;
  const FollowerState& follower = state.follower;
  if (state.peer.phase == Phase::kNeedsHeal || state.peer.phase == Phase::kHealing) return Health::kNeedsHeal;
  if (state.peer.phase == Phase::kUnavailable || follower.report.is_stopping != 0) return Health::kFailed;

  const int64_t now_ms = boottime_ms();
  const bool is_silent =
      std::ranges::count(reachable_, state.peer.voter) == 0 && now_ms - follower.reported_ms > timeouts_.silence_ms;
  // A busy disk can explain a slow stream, but not a lost connection.
  const int64_t worked_ms = follower.is_streaming ? member.disk_worked_ms : 0;
  const bool is_stuck =
      is_hung(std::max(follower.progressed_ms, watching_since_ms_), worked_ms, timeouts_.stall_ms()) ||
      (is_stalled(follower) && term_.context.paths.broken_port() == member.replica);
  const bool has_hung =
      is_hung(std::max(follower.disk_moved_ms, watching_since_ms_), worked_ms, timeouts_.disk_hang_ms());
  if (is_silent || is_stuck || has_hung) return Health::kFailed;

  if (!follower.is_streaming || !follower.is_awaited || follower.reported_ms == 0) return Health::kPending;
  return state.is_in_sync || follower.report.has_completed(follower.awaited_after) ? Health::kCurrent
                                                                                   : Health::kPending;
}

bool MemberTable::is_stalled(const FollowerState& follower) const {
  return boottime_ms() - std::max(follower.progressed_ms, watching_since_ms_) > kStallBeforePathTestMs;
}

bool MemberTable::lacks_minimum() const {
  const auto is_current = [this](const Member& member) { return state_of(member).can_take_over(); };
  return std::ranges::count_if(members_, is_current) + 1 < view_.min_in_sync;
}

Id MemberTable::best_successor(const SetGoal& goal) const {
  Id stepped_down, second_best;
  for (const Member& member : members_) {
    const MemberState state = state_of(member);
    if (!state.can_take_over()) continue;
    if (goal.stays(state.peer.voter) && state.slowness == Slowness::kNone && !state.reads_slowly &&
        !state.peer.is_provisional) {
      if (!term_.context.reach.has_stepped_down(state.peer.voter)) return state.peer.voter;
      if (stepped_down.is_none()) stepped_down = state.peer.voter;
    }
    if (second_best.is_none() || !state.peer.is_provisional) second_best = state.peer.voter;
  }
  return stepped_down.is_none() ? second_best : stepped_down;
}

}  // namespace voldfs::replica
