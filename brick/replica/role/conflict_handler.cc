#include "brick/replica/role/conflict_handler.h"

#include "brick/replica/stream/conflicting_items.h"
#include "brick/replica/stream/record.h"

namespace voldfs::replica {

namespace {

// Returns the items of the record after `position`. The buffer keeps that record for a replica that is awaited.
std::vector<Item> items_after(const ResendBuffer& buffer, Position position) {
  auto cursor = buffer.find(position);
  auto slice = cursor ? buffer.read(*cursor) : std::nullopt;
  const auto record = slice ? take_record(slice->bytes) : fail(ENOBUFS);
  return record ? conflicting_items(*record) : std::vector<Item>();
}

}  // namespace

bool ConflictHandler::settle(std::span<const MemberState> states, SetFacts& facts) {
  std::vector<ConflictVote> votes;
  for (const MemberState& state : states) {
    if (!state.is_in_sync) continue;
    votes.push_back({state.peer.voter, state.health == Health::kNeedsHeal ? state.peer.refusal : std::nullopt,
                     state.follower.report.applied, state.health < Health::kPending});
  }
  const std::optional<ConflictOutcome> outcome = resolve_conflict(votes);
  if (!outcome) return true;
  if (outcome->loser == ConflictOutcome::Loser::kPrimary) {
    term_.sequencer.cut();
    lost_conflict_ = {outcome->successor, items_after(term_.context.copy.buffer(), outcome->position)};
    term_.context.review_role();
    return false;
  }
  for (const ConflictVote& vote : votes) {
    if (vote.refusal &&
        (outcome->loser == ConflictOutcome::Loser::kUndecided || vote.refusal->position != outcome->position))
      facts.health[vote.voter] = Health::kPending;
  }
  return true;
}

}  // namespace voldfs::replica
