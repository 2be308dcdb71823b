#include "brick/replica/role/dispute.h"

#include <gtest/gtest.h>

#include <vector>

namespace voldfs::replica {
namespace {

TEST(Dispute, Verdict_FollowsEvidenceAndThenTheMajority) {
  using enum Verdict::Loser;
  const Juror refuses{Id::random(), Refusal{{1, 7}}}, proves{Id::random(), Refusal{{1, 7}, true}};
  const Juror refuses_later{Id::random(), Refusal{{1, 9}}}, applied{{}, {}, 8}, behind{{}, {}, 7};
  const Juror failed{.voter = {}, .applied = 7, .abstains = true};
  const std::pair<std::vector<Juror>, Verdict::Loser> cases[] = {
      {{refuses}, kRefusers},         {{proves}, kPrimary},
      {{refuses, refuses}, kPrimary}, {{refuses, applied}, kRefusers},
      {{proves, applied}, kPrimary},  {{refuses, behind}, kUndecided},
      {{refuses, failed}, kRefusers}, {{refuses_later, refuses}, kRefusers}};
  for (const auto& [jurors, loser] : cases) {
    const Verdict verdict = judge_dispute(jurors).value_or(Verdict{});
    EXPECT_EQ(verdict.loser, loser) << &jurors - &cases[0].first;
    EXPECT_EQ(verdict.position, (Position{1, 7}));
    EXPECT_TRUE(verdict.successor == refuses.voter || verdict.successor == proves.voter);
  }
  EXPECT_FALSE(judge_dispute(std::vector{applied, behind}));
}

}  // namespace
}  // namespace voldfs::replica
