#include "brick/replica/role/dispute.h"

namespace voldfs::replica {

std::optional<Verdict> judge_dispute(std::span<const Juror> jurors) {
  std::optional<Verdict> verdict;
  for (const Juror& juror : jurors) {
    if (juror.refusal && (!verdict || juror.refusal->position.index < verdict->position.index))
      verdict = {.position = juror.refusal->position, .successor = juror.voter};
  }
  if (!verdict) return verdict;

  int against = 0, in_favour = 1;
  bool is_proven = false, is_answer_missing = false;
  for (const Juror& juror : jurors) {
    if (juror.refusal && juror.refusal->position == verdict->position) {
      ++against;
      is_proven |= juror.refusal->is_proven;
    } else if (juror.refusal || juror.applied > verdict->position.index) {
      ++in_favour;
    } else if (!juror.abstains) {
      is_answer_missing = true;
    }
  }
  if (is_proven || against > in_favour) verdict->loser = Verdict::Loser::kPrimary;
  else if (!is_answer_missing) verdict->loser = Verdict::Loser::kRefusers;
  return verdict;
}

}  // namespace voldfs::replica
