#include "brick/replica/role/view_proposer.h"

#include <algorithm>
#include <vector>

#include "brick/base/check.h"
#include "brick/base/clock.h"

namespace voldfs::replica {

bool ViewProposer::step(const SetGoal& goal) {
  SetFacts facts{
      {}, table_.reachable(), term_.context.copy.quarantine().has_unrepaired() || term_.needs_comparison.load()};
  std::vector<Id> joining;
  std::vector<MemberState> states;
  states.reserve(table_.members().size());
  for (const Member& member : table_.members()) {
    const MemberState& state = states.emplace_back(table_.state_of(member));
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
  const bool can_spare_slow = std::ranges::count_if(states, keeps_up) + 1 >= table_.view().min_in_sync;
  for (const MemberState& each : states)
    if (can_spare_slow && each.can_take_over() && !keeps_up(each)) facts.health[each.peer.voter] = Health::kFailed;
  if (!conflicts_.settle(states, facts)) return false;
  term_.commits.set_awaited(table_.view(), joining);
  auto state = states.begin();
  for (Member& member : table_.members()) table_.note_changes(member, *state++);
  request_second_heal(states);

  const auto is_full = [](const MemberState& each) { return each.is_in_sync && each.peer.is_full; };
  const auto is_usable = [&](const MemberState& each) {
    return each.is_in_sync && each.health >= Health::kPending && !is_full(each);
  };
  const auto full = std::ranges::find_if(states, is_full);
  if (full != states.end() && std::ranges::count_if(states, is_usable) + 1 < table_.view().min_in_sync) {
    full_member_ = full->peer.voter;
    term_.sequencer.cut();
    term_.context.review_role();
    return false;
  }
  propose(goal, facts);
  return !joining.empty();
}

bool ViewProposer::may_join(const Member& member, const MemberState& state) const {
  const Report& report = state.follower.report;
  const bool was_just_removed = member.in_sync_since_ms != 0;
  if (was_just_removed || state.health < Health::kPending || !term_.is_intact()) return false;
  if (state.peer.phase != PeerState::Phase::kStreaming || report.checkpointed < state.peer.join_checkpoint)
    return false;
  if (!term_.commits.is_serving()) return true;
  if (member.slowness != Slowness::kNone) return table_.lacks_minimum();
  return state.follower.is_awaited ||
         boottime_ms() - std::max(state.peer.phase_began_ms, member.probation.removed_ms()) >=
             member.probation.duration_ms(timeouts_);
}

void ViewProposer::request_second_heal(std::span<const MemberState> states) {
  const auto stays = [](const MemberState& each) {
    return each.can_take_over() && !each.peer.is_second_heal_requested;
  };
  auto state = states.begin();
  for (Member& member : table_.members()) {
    const MemberState& own = *state++;
    const auto others = std::ranges::count_if(states, stays) - (stays(own) ? 1 : 0);
    if (!own.peer.is_provisional || own.peer.is_second_heal_requested || others + 1 < table_.view().min_in_sync)
      continue;
    member.probation.expect_removal();
    return member.peer.request_second_heal();
  }
}

void ViewProposer::propose(const SetGoal& goal, const SetFacts& facts) {
  if (table_.view().min_in_sync <= lowered_minimum_) lowered_minimum_ = 0;
  View base = table_.view();
  if (lowered_minimum_ != 0) base.min_in_sync = lowered_minimum_;
  if (is_scrubbed_.load()) base.owes_scrub = false;
  const View next = plan_view(base, goal, facts);
  const auto is_awaited = [&](const Id& id) { return id == next.primary || term_.commits.follower(id).is_awaited; };
  CHECK(std::ranges::all_of(next.in_sync, is_awaited));  // WAIT_FOR_ADDED
  CHECK(std::ranges::all_of(base.in_sync, is_awaited));  // WAIT_FOR_REMOVED
  for (const Id& id : next.in_sync)
    CHECK(base.is_in_sync(id) || facts.health.at(id) == Health::kCurrent);  // HEAL_FIRST
  if (next == table_.view() || term_.context.voter.propose(next)) lowered_minimum_ = 0;
}

}  // namespace voldfs::replica
