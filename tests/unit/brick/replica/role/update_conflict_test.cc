#include "brick/replica/role/update_conflict.h"

#include <gtest/gtest.h>

#include <vector>

namespace voldfs::replica {
namespace {

TEST(UpdateConflict, Ranking_FollowsEvidenceAndThenTheMajority) {
  using enum ConflictOutcome::Loser;
  const ConflictVote refuses{Id::random(), Refusal{{1, 7}}}, proves{Id::random(), Refusal{{1, 7}, true}};
  const ConflictVote refuses_later{Id::random(), Refusal{{1, 9}}}, applied{{}, {}, 8}, behind{{}, {}, 7};
  const ConflictVote failed{.voter = {}, .applied = 7, .abstains = true};
  const std::pair<std::vector<ConflictVote>, ConflictOutcome::Loser> cases[] = {
      {{refuses}, kRefusers},         {{proves}, kPrimary},
      {{refuses, refuses}, kPrimary}, {{refuses, applied}, kRefusers},
      {{proves, applied}, kPrimary},  {{refuses, behind}, kUndecided},
      {{refuses, failed}, kRefusers}, {{refuses_later, refuses}, kRefusers}};
  for (const auto& [votes, loser] : cases) {
    const ConflictOutcome outcome = resolve_conflict(votes).value_or(ConflictOutcome{});
    EXPECT_EQ(outcome.loser, loser) << &votes - &cases[0].first;
    EXPECT_EQ(outcome.position, (Position{1, 7}));
    EXPECT_TRUE(outcome.successor == refuses.voter || outcome.successor == proves.voter);
  }
  EXPECT_FALSE(resolve_conflict(std::vector{applied, behind}));
}

}  // namespace
}  // namespace voldfs::replica
