#include "brick/replica/role/update_conflict.h"

namespace voldfs::replica {

std::optional<ConflictOutcome> resolve_conflict(std::span<const ConflictVote> votes) {
  std::optional<ConflictOutcome> outcome;
  for (const ConflictVote& vote : votes) {
    if (vote.refusal && (!outcome || vote.refusal->position.index < outcome->position.index))
      outcome = {.position = vote.refusal->position, .successor = vote.voter};
  }
  if (!outcome) return outcome;

  int against = 0, in_favor = 1;
  bool is_proven = false, is_answer_missing = false;
  for (const ConflictVote& vote : votes) {
    if (vote.refusal && vote.refusal->position == outcome->position) {
      ++against;
      is_proven |= vote.refusal->is_proven;
    } else if (vote.refusal || vote.applied > outcome->position.index) {
      ++in_favor;
    } else if (!vote.abstains) {
      is_answer_missing = true;
    }
  }
  if (is_proven || against > in_favor) outcome->loser = ConflictOutcome::Loser::kPrimary;
  else if (!is_answer_missing) outcome->loser = ConflictOutcome::Loser::kRefusers;
  return outcome;
}

}  // namespace voldfs::replica
