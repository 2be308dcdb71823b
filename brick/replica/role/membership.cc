#include "brick/replica/role/membership.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/check.h"
#include "brick/base/clock.h"
#include "brick/replica/net/limits.h"
#include "brick/replica/stream/conflicting_items.h"
#include "brick/replica/stream/record.h"

namespace voldfs::replica {

namespace {

constexpr int64_t kHealStallHangs = 20;  // one step of a heal may remove a whole tree

// Of the record after `position`. The buffer keeps that for a replica that is awaited.
std::vector<Item> items_after(const ResendBuffer& buffer, Position position) {
  auto cursor = buffer.find(position);
  auto slice = cursor ? buffer.read(*cursor) : std::nullopt;
  const auto record = slice ? take_record(slice->bytes) : fail(ENOBUFS);
  return record ? conflicting_items(*record) : std::vector<Item>();
}

// Whether work that has waited for a disk since `since_ms` hangs. A busy disk is no fault.
bool hangs(int64_t since_ms, int64_t disk_worked_ms, int64_t limit_ms) {
  const int64_t now_ms = boottime_ms();
  return now_ms - std::max(since_ms, disk_worked_ms) > limit_ms || now_ms - since_ms > kWorkingDiskHangs * limit_ms;
}

Id voter_for(const std::vector<Id>& voters, const Id& replica) {
  const auto found = std::ranges::find_if(voters, [&](const Id& voter) { return is_same_replica(voter, replica); });
  return found == voters.end() ? Id{} : *found;
}

}  // namespace

Membership::Membership(Term& term)
    : term_(term), timeouts_(term.context.timeouts), stored_(term.first_view), watching_since_ms_(boottime_ms()) {}

void Membership::start() {
  const SetGoal goal = goal_of(*term_.context.directory);
  const MutexLock lock(mutex_);
  reachable_ = term_.context.voter.state().reachable;
  follow_map(goal);
  thread_.start("membership", [this] { run(); });
}

void Membership::stop() {
  thread_.join();
  std::list<Member> all;  // goes after the lock, because a peer may wait for a change that asks for members()
  const MutexLock lock(mutex_);
  all.splice(all.end(), members_);
  all.splice(all.end(), former_);
  for (Member& member : all) member.peer.stop();
}

void Membership::retry_heals() {
  const MutexLock lock(mutex_);
  for (Member& member : members_) {
    member.removals = 0;
    member.peer.wake();
  }
}

void Membership::expect_removal(const Id& voter) {
  const MutexLock lock(mutex_);
  for (Member& member : members_)
    if (is_same_replica(voter, member.replica) && member.in_sync_since_ms != 0) member.is_removal_planned = true;
}

void Membership::lower_minimum(uint32_t min_in_sync) {
  const MutexLock lock(mutex_);
  lowered_minimum_ = min_in_sync;
  wake();
}

void Membership::note_scrubbed() {
  is_scrubbed_ = true;
  wake();
}

std::vector<MemberState> Membership::members() const {
  const MutexLock lock(mutex_);
  std::vector<MemberState> states;
  states.reserve(members_.size());
  for (const Member& member : members_) states.push_back(assess(member));
  return states;
}

Id Membership::indispensable_full_member() const {
  const MutexLock lock(mutex_);
  return full_member_;
}

std::optional<LostConflict> Membership::lost_conflict() const {
  const MutexLock lock(mutex_);
  return lost_conflict_;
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
    stored_ = *voter.led;
    reachable_ = voter.reachable;
    follow_map(goal);
    watch_disks();
    if (should_resign(voter)) return resign(Slowness::kDisk, goal);
    // Without a lease it is this replica that is cut off, or was frozen.
    const bool has_lease = term_.context.voter.has_lease(stored_.term);
    const int64_t now_ms = boottime_ms();
    had_lease |= has_lease;
    if ((had_lease && !has_lease) || now_ms - looked_ms > timeouts_.silence_ms) {
      watching_since_ms_ = now_ms;
      acts_from_ms = now_ms + timeouts_.recovery_ms();
    }
    looked_ms = now_ms;
    const bool may_act = has_lease && now_ms >= acts_from_ms && !voter.is_proposing && !term_.commits.is_closed() &&
                         !term_.context.is_volume_stopping();
    const bool samples = now_ms - sampled_ms >= kRoleTickMs;
    if (samples) sampled_ms = now_ms;
    Slowness own = may_act && samples ? judge_paces() : Slowness::kNone;
    if (may_act && samples && has_broken_port()) own = Slowness::kLink;
    if (own != Slowness::kNone && !successor_among(goal).is_none() &&
        term_.context.hand_overs.spend(HandOverCause::kSlowness, kSlowHandOversMax, timeouts_.slow_hand_overs_ms()))
      return resign(own, goal);
    if (samples) plan_chain(goal, may_act);
    pause_ms = may_act && step(goal) ? kJoinTickMs : kRoleTickMs;
  }
}

void Membership::watch_disks() {
  const int64_t now_ms = boottime_ms();
  const DiskLoad own = term_.context.disk_meter.load(now_ms);
  pace_.sample_disk(own);
  if (own.works) disk_worked_ms_ = now_ms;
  bool has_any_seek_latency = own.has_seek_latency;
  for (Member& member : members_) {
    const Id voter = voter_for(reachable_, member.replica);
    const DiskLoad load = term_.context.voter.disk_load_of(voter);
    member.pace.sample_disk(load);
    if (load.works) member.disk_worked_ms = now_ms;
    if (load.reads_slowly) member.read_slowly_ms = now_ms;
    has_any_seek_latency |= load.has_seek_latency && stored_.is_in_sync(voter);
  }
  term_.sequencer.set_prefetching(has_any_seek_latency);
}

void Membership::resign(Slowness cause, const SetGoal& goal) {
  spdlog::warn("primary_abdicates term={} reason=\"{}\"", stored_.term,
               cause == Slowness::kLink ? "its link is slow" : "its disk fails or hangs");
  const Id successor = successor_among(goal);
  // Or the successor would wait for this disk or network port all over again.
  const bool would_stall = cause == Slowness::kDisk
                               ? term_.sequencer.disk_wait_ms() != 0
                               : is_same_replica(term_.context.paths.broken_port(), term_.context.self());
  if (would_stall && !successor.is_none() && stored_.in_sync.size() > stored_.min_in_sync)
    term_.context.unavailable_until_ms = boottime_ms() + timeouts_.stall_ms();
  term_.sequencer.cut();
  term_.context.voter.resign(successor);
}

bool Membership::is_stalled(const FollowerState& follower) const {
  return boottime_ms() - std::max(follower.progressed_ms, watching_since_ms_) > kStallBeforePathTestMs;
}

// Otherwise a primary with a witness would remove its only secondary, and keep a role that it cannot serve.
bool Membership::has_broken_port() {
  if (members_.size() != 1) return false;
  const MemberState state = assess(members_.front());
  if (!state.can_take_over() || !is_stalled(state.follower)) return false;
  term_.context.paths.note_stall();
  return is_same_replica(term_.context.paths.broken_port(), term_.context.self());
}

Slowness Membership::judge_paces() {
  const int64_t now_ms = boottime_ms();
  pace_.sample_primary(now_ms, term_.sequencer.change_wait_ms(), term_.sequencer.sync_wait_ms());
  std::vector<const LagTracker*> current;
  std::vector<Id> current_ids;
  const uint64_t sent = term_.commits.flushed();
  for (Member& member : members_) {
    const MemberState state = assess(member);
    member.pace.sample_secondary(now_ms, state.follower, sent, member.peer.transit());
    if (state.can_take_over()) current.push_back(&member.pace), current_ids.push_back(member.replica);
  }
  const bool probes = current.size() >= 2 && now_ms >= probes_from_ms_;
  bool do_all_links_seem_slow = probes;
  for (Member& member : members_) {
    const MemberState state = assess(member);
    const bool is_probed = probes && state.can_take_over();
    member.probe.compare_with(is_probed ? current_ids[current_ids[0] == member.replica ? 1 : 0] : Id{});
    if (state.can_take_over() && !member.probe.seems_slow()) do_all_links_seem_slow = false;
    std::vector<const LagTracker*> others{&pace_};
    std::ranges::remove_copy(current, std::back_inserter(others), &member.pace);
    const Slowness detected = member.pace.detect_slowness(others, timeouts_.slow_ms());
    if (detected != Slowness::kNone) {
      if (std::exchange(member.slowness, detected) == Slowness::kNone) {
        spdlog::warn("replica_slow replica={} cause={}", member.replica.uuid(), to_string(detected));
        member.removals = std::max(member.removals, kRemovalsWithoutProbation) + (state.is_in_sync ? 0 : 1);
      }
      member.slow_ms = now_ms;
    } else if (member.pace.is_late()) {
      if (member.slowness != Slowness::kNone) member.slow_ms = now_ms;
    } else if (now_ms - member.slow_ms >= std::max(probation_ms(member), timeouts_.stall_ms())) {
      member.slowness = Slowness::kNone;
    }
    const bool is_slow = member.slowness != Slowness::kNone || (others.size() >= 2 && member.pace.has_choked_link());
    member.peer.set_slow(is_slow);
    term_.commits.set_slow(state.peer.voter, is_slow);
  }
  if (!pace_.detect_slow_uplink(current, do_all_links_seem_slow, term_.client_bytes.exchange(0), timeouts_.slow_ms()))
    return pace_.detect_slowness(current, timeouts_.slow_ms());
  probes_from_ms_ = now_ms + timeouts_.probation_max_ms();
  return Slowness::kLink;
}

// In a chain a slow middle makes the tail late too, and nobody sees the link between them. So the first evidence
// against a replica ends it.
void Membership::plan_chain(const SetGoal& goal, bool may_act) {
  term_.uploads.decay();
  std::vector<ChainPlanner::Secondary> fit;
  for (const Member& member : members_) {
    const MemberState state = assess(member);
    const LagTracker& pace = member.pace;
    if (state.can_take_over() && (state.follower.features & kLinkChain) && !pace.is_suspect()) {
      fit.push_back({state.peer.voter, pace.transit(), pace.delivered_bytes(),
                     term_.uploads.bytes_from(goal.find(member.replica)->host), pace.is_behind(), pace.is_late(),
                     state.follower.progressed_ms});
    }
  }
  if (may_act && members_.size() == 2 && fit.size() == 2) chain_.sample(boottime_ms(), {fit[0], fit[1]});
  else chain_.stay_direct();
  for (const Member& member : members_) {
    const Id voter = member.peer.state().voter;
    term_.commits.set_middle(voter, chain_.middle_for(voter));
  }
}

// Decided here, because every other thread of the primary may hang with the disk.
bool Membership::should_resign(const VoterState& voter) const {
  if (term_.context.copy.tree().metadata_watch().is_erased()) return true;  // it would answer that files are not there
  // The election finds the best copy. If that is this one, the new term gives it a position to heal others from.
  const bool may_restart = term_.context.disk.is_ok() && boottime_ms() - voter.elected_ms > timeouts_.stall_ms();
  const auto can_take_over = [this](const Member& member) REQUIRES(mutex_) { return assess(member).can_take_over(); };
  if (may_restart && !term_.is_intact() && std::ranges::none_of(members_, can_take_over)) return true;
  const bool has_hung =
      hangs(boottime_ms() - term_.sequencer.disk_wait_ms(), disk_worked_ms_, timeouts_.disk_hang_ms());
  if (voter.can_store && term_.context.disk.is_ok() && !has_hung) return false;
  return std::ranges::any_of(members_, [this](const Member& member) REQUIRES(mutex_) {
    const MemberState state = assess(member);
    return state.is_in_sync && state.health != Health::kFailed;
  });
}

Id Membership::best_successor() const {
  const SetGoal goal = goal_of(*term_.context.directory);
  const MutexLock lock(mutex_);
  return successor_among(goal);
}

Id Membership::successor_among(const SetGoal& goal) const {
  Id stepped_down, second_best;
  for (const Member& member : members_) {
    const MemberState state = assess(member);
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

void Membership::follow_map(const SetGoal& goal) {
  std::list<Member> wanted;
  for (const ReplicaEntry& entry : goal.replicas) {
    const bool has_left = entry.is_leaving && voter_for(stored_.voters, entry.id).is_none();
    if (entry.is_witness || has_left || is_same_replica(entry.id, stored_.primary)) continue;
    const auto known = std::ranges::find(members_, entry.id, &Member::replica);
    if (known != members_.end()) wanted.splice(wanted.end(), members_, known);
    else if (std::ranges::count(former_, entry.id, &Member::replica) == 0)
      wanted.emplace_back(
          term_, entry.id, [this] { wake(); }, [this] { return has_promotable_member(); });
  }
  for (Member& member : members_) member.peer.stop(), member.probe.stop();
  former_.splice(former_.end(), members_);
  former_.remove_if([](const Member& member) { return member.peer.has_stopped() && member.probe.has_stopped(); });
  members_.swap(wanted);
}

bool Membership::step(const SetGoal& goal) {
  SetFacts facts{{}, reachable_, term_.context.copy.quarantine().has_unrepaired() || term_.needs_comparison.load()};
  std::vector<Id> joining;
  std::vector<MemberState> states;
  states.reserve(members_.size());
  for (const Member& member : members_) {
    const MemberState& state = states.emplace_back(assess(member));
    const Id& voter = state.peer.voter;
    if (state.is_in_sync) {
      const bool may_be_better = state.health == Health::kNeedsHeal && !term_.is_intact();
      facts.health[voter] = may_be_better ? Health::kPending : state.health;
    } else if (may_join(member, state) && (state.follower.is_awaited || term_.commits.begin_awaiting(voter))) {
      facts.health[voter] = state.health;
      joining.push_back(voter);
    }
  }
  const auto keeps_up = [](const MemberState& each) {
    return each.can_take_over() && each.slowness == Slowness::kNone;
  };
  const bool can_spare_slow = std::ranges::count_if(states, keeps_up) + 1 >= stored_.min_in_sync;
  for (const MemberState& each : states)
    if (can_spare_slow && each.can_take_over() && !keeps_up(each)) facts.health[each.peer.voter] = Health::kFailed;
  if (!settle_conflict(states, facts)) return false;
  term_.commits.set_awaited(stored_, joining);
  auto state = states.begin();
  for (Member& member : members_) note_changes(member, *state++);
  request_second_heals(states);

  const auto is_full = [](const MemberState& each) { return each.is_in_sync && each.peer.is_full; };
  const auto is_usable = [&](const MemberState& each) {
    return each.is_in_sync && each.health >= Health::kPending && !is_full(each);
  };
  const auto full = std::ranges::find_if(states, is_full);
  if (full != states.end() && std::ranges::count_if(states, is_usable) + 1 < stored_.min_in_sync) {
    full_member_ = full->peer.voter;
    term_.sequencer.cut();
    term_.context.review_role();
    return false;
  }
  propose(goal, facts);
  return !joining.empty();
}

// One at a time, and only while the set serves without it.
void Membership::request_second_heals(std::span<const MemberState> states) {
  const auto stays = [](const MemberState& each) {
    return each.can_take_over() && !each.peer.is_second_heal_requested;
  };
  auto state = states.begin();
  for (Member& member : members_) {
    const MemberState& own = *state++;
    const auto others = std::ranges::count_if(states, stays) - (stays(own) ? 1 : 0);
    if (!own.peer.is_provisional || own.peer.is_second_heal_requested || others + 1 < stored_.min_in_sync) continue;
    member.is_removal_planned = true;
    return member.peer.request_second_heal();
  }
}

// Those that have refused an update stay in sync, and so unhealed, until it is known that they have lost.
bool Membership::settle_conflict(std::span<const MemberState> states, SetFacts& facts) {
  std::vector<ConflictVote> votes;
  for (const MemberState& state : states) {
    if (!state.is_in_sync) continue;
    votes.push_back({state.peer.voter, state.health == Health::kNeedsHeal ? state.peer.refusal : std::nullopt,
                     state.follower.report.applied, state.health < Health::kPending});
  }
  const std::optional<ConflictOutcome> detected = resolve_conflict(votes);
  if (!detected) return true;
  if (detected->loser == ConflictOutcome::Loser::kPrimary) {
    term_.sequencer.cut();
    lost_conflict_ = {detected->successor, items_after(term_.context.copy.buffer(), detected->position)};
    term_.context.review_role();
    return false;
  }
  for (const ConflictVote& vote : votes) {
    if (vote.refusal &&
        (detected->loser == ConflictOutcome::Loser::kUndecided || vote.refusal->position != detected->position))
      facts.health[vote.voter] = Health::kPending;
  }
  return true;
}

void Membership::propose(const SetGoal& goal, const SetFacts& facts) {
  if (stored_.min_in_sync <= lowered_minimum_) lowered_minimum_ = 0;
  View base = stored_;
  if (lowered_minimum_ != 0) base.min_in_sync = lowered_minimum_;
  if (is_scrubbed_.load()) base.owes_scrub = false;
  const View next = plan_view(base, goal, facts);
  const auto is_awaited = [&](const Id& id) { return id == next.primary || term_.commits.follower(id).is_awaited; };
  CHECK(std::ranges::all_of(next.in_sync, is_awaited));  // WAIT_FOR_ADDED
  CHECK(std::ranges::all_of(base.in_sync, is_awaited));  // WAIT_FOR_REMOVED
  for (const Id& id : next.in_sync)
    CHECK(base.is_in_sync(id) || facts.health.at(id) == Health::kCurrent);  // HEAL_FIRST
  if (next == stored_ || term_.context.voter.propose(next)) lowered_minimum_ = 0;
}

void Membership::note_changes(Member& member, const MemberState& state) {
  const int64_t now_ms = boottime_ms();
  if (state.is_in_sync && member.in_sync_since_ms == 0)
    member.in_sync_since_ms = now_ms, member.is_removal_planned = false;
  if (state.in_sync_for_ms >= timeouts_.stable_ms() && member.slowness == Slowness::kNone) member.removals = 0;
  if (!state.is_in_sync && std::exchange(member.in_sync_since_ms, 0) != 0) {
    const bool was_orderly =
        state.follower.report.is_stopping != 0 || state.peer.phase == PeerState::Phase::kUnavailable;
    spdlog::log(was_orderly ? spdlog::level::info : spdlog::level::warn, "replica_removed replica={} orderly={}",
                member.replica.uuid(), was_orderly);
    member.removed_ms = now_ms;
    if (!member.is_removal_planned && !was_orderly && !state.peer.refusal) ++member.removals;
    member.peer.wake();
  }
  // After a long silence TCP would take as long again to send once more.
  const bool is_reachable = !voter_for(reachable_, member.replica).is_none();
  const bool was_reachable = std::exchange(member.was_reachable, is_reachable);
  if (is_reachable && !was_reachable) member.peer.wake();
  const int64_t quiet_ms = now_ms - std::max(state.follower.reported_ms, state.peer.phase_began_ms);
  const bool is_lost = is_reachable ? hangs(now_ms - quiet_ms, member.disk_worked_ms, timeouts_.stall_ms())
                                    : quiet_ms > timeouts_.silence_ms;
  if (state.follower.is_streaming && is_lost) member.peer.reconnect();
  watch_heal(member, state.peer);
}

// A target whose disk hangs keeps its link alive, and would keep the others from being healed.
void Membership::watch_heal(Member& member, const PeerState& peer) const {
  if (peer.phase != PeerState::Phase::kHealing) return;
  const HealProgress& progress = *peer.heal.progress;
  const uint64_t work = progress.items_done.load() + progress.bytes_read.load() + progress.round.load();
  if (std::exchange(member.heal_work, work) != work) member.heal_moved_ms = boottime_ms();
  if (boottime_ms() - std::max(member.heal_moved_ms, peer.phase_began_ms) > kHealStallHangs * timeouts_.disk_hang_ms())
    member.peer.reconnect();
}

bool Membership::may_join(const Member& member, const MemberState& state) const {
  const Report& report = state.follower.report;
  const bool was_just_removed = member.in_sync_since_ms != 0;
  if (was_just_removed || state.health < Health::kPending || !term_.is_intact()) return false;
  if (state.peer.phase != PeerState::Phase::kStreaming || report.checkpointed < state.peer.join_checkpoint)
    return false;
  if (!term_.commits.is_serving()) return true;
  if (member.slowness != Slowness::kNone) return lacks_minimum();
  return state.follower.is_awaited ||
         boottime_ms() - std::max(state.peer.phase_began_ms, member.removed_ms) >= probation_ms(member);
}

bool Membership::lacks_minimum() const {
  const auto is_current = [this](const Member& member) REQUIRES(mutex_) { return assess(member).can_take_over(); };
  return std::ranges::count_if(members_, is_current) + 1 < stored_.min_in_sync;
}

int64_t Membership::probation_ms(const Member& member) const {
  if (member.removals <= kRemovalsWithoutProbation) return 0;
  const unsigned doublings = std::min(member.removals - kRemovalsWithoutProbation - 1, 16U);
  return std::min(timeouts_.stall_ms() << doublings, timeouts_.probation_max_ms());
}

MemberState Membership::assess(const Member& member) const {
  MemberState state{member.peer.state(), {}};
  if (state.peer.voter.is_none()) state.peer.voter = voter_for(stored_.voters, member.replica);
  state.follower = term_.commits.follower(state.peer.voter);
  state.is_in_sync = stored_.is_in_sync(state.peer.voter);
  if (state.is_in_sync && member.in_sync_since_ms != 0) state.in_sync_for_ms = boottime_ms() - member.in_sync_since_ms;
  state.health = health_of(member, state);
  state.slowness = member.slowness;
  state.was_slow = member.slow_ms != 0 || member.read_slowly_ms != 0;
  state.reads_slowly =
      member.read_slowly_ms != 0 && boottime_ms() - member.read_slowly_ms < timeouts_.slow_hand_overs_ms();
  state.wait_ms = member.pace.wait_ms();
  return state;
}

Health Membership::health_of(const Member& member, const MemberState& state) const {
  using Phase = PeerState::Phase;
  const FollowerState& follower = state.follower;
  if (state.peer.phase == Phase::kNeedsHeal || state.peer.phase == Phase::kHealing) return Health::kNeedsHeal;
  if (state.peer.phase == Phase::kUnavailable || follower.report.is_stopping != 0) return Health::kFailed;

  const int64_t now_ms = boottime_ms();
  const bool is_silent =
      std::ranges::count(reachable_, state.peer.voter) == 0 && now_ms - follower.reported_ms > timeouts_.silence_ms;
  // A disk that works explains nothing of a stream that is lost.
  const int64_t worked_ms = follower.is_streaming ? member.disk_worked_ms : 0;
  const bool is_stuck = hangs(std::max(follower.progressed_ms, watching_since_ms_), worked_ms, timeouts_.stall_ms()) ||
                        (is_stalled(follower) && term_.context.paths.broken_port() == member.replica);
  const bool has_hung =
      hangs(std::max(follower.disk_moved_ms, watching_since_ms_), worked_ms, timeouts_.disk_hang_ms());
  if (is_silent || is_stuck || has_hung) return Health::kFailed;

  if (!follower.is_streaming || !follower.is_awaited || follower.reported_ms == 0) return Health::kPending;
  return state.is_in_sync || follower.report.has_completed(follower.awaited_after) ? Health::kCurrent
                                                                                   : Health::kPending;
}

}  // namespace voldfs::replica
