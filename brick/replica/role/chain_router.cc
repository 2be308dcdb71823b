#include "brick/replica/role/chain_router.h"

#include <vector>

#include "brick/base/clock.h"

namespace voldfs::replica {

void ChainRouter::update(const SetGoal& goal, bool may_act) {
  term_.uploads.decay();
  std::vector<ChainPlanner::Secondary> fit;
  for (const Member& member : table_.members()) {
    const MemberState state = table_.state_of(member);
    const LagTracker& lag = member.lag;
    if (state.can_take_over() && (state.follower.features & kLinkChain) && !lag.is_suspect()) {
      fit.push_back({state.peer.voter, lag.transit(), lag.delivered_bytes(),
                     term_.uploads.bytes_from(goal.find(member.replica)->host), lag.is_behind(), lag.is_late(),
                     state.follower.progressed_ms});
    }
  }
  if (may_act && table_.members().size() == 2 && fit.size() == 2) planner_.sample(boottime_ms(), {fit[0], fit[1]});
  else planner_.stay_direct();
  for (const Member& member : table_.members()) {
    const Id voter = member.peer.state().voter;
    term_.commits.set_middle(voter, planner_.middle_for(voter));
  }
}

}  // namespace voldfs::replica
