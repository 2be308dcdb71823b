#include "brick/replica/role/hand_over_budget.h"

#include <gtest/gtest.h>

namespace voldfs::replica {
namespace {

class HandOverBudgetTest : public testing::Test {
 protected:
  static constexpr int64_t kHourMs = 3'600'000;

  HandOverBudget budget_;
};

TEST_F(HandOverBudgetTest, AfterHandOversForSlowness_OneForCorruptionIsAllowed_AndBothLimitsHold) {
  EXPECT_TRUE(budget_.spend(HandOverCause::kSlowness, 2, kHourMs));
  EXPECT_TRUE(budget_.spend(HandOverCause::kCorruption, 1, kHourMs));
  EXPECT_TRUE(budget_.spend(HandOverCause::kSlowness, 2, kHourMs));
  EXPECT_FALSE(budget_.spend(HandOverCause::kCorruption, 1, kHourMs));
  EXPECT_FALSE(budget_.spend(HandOverCause::kSlowness, 2, kHourMs));
}

TEST_F(HandOverBudgetTest, EachInodeHasItsOwnCount) {
  EXPECT_TRUE(budget_.spend(HandOverCause::kDamagedInode, 1, kHourMs, {1, 1}));
  EXPECT_TRUE(budget_.spend(HandOverCause::kDamagedInode, 1, kHourMs, {1, 2}));
  EXPECT_FALSE(budget_.spend(HandOverCause::kDamagedInode, 1, kHourMs, {1, 1}));
}

TEST_F(HandOverBudgetTest, PeriodHasEnded_CountBeginsAnew) {
  EXPECT_TRUE(budget_.spend(HandOverCause::kCorruption, 1, 0));
  EXPECT_TRUE(budget_.spend(HandOverCause::kCorruption, 1, kHourMs));
  EXPECT_FALSE(budget_.spend(HandOverCause::kCorruption, 1, kHourMs));
}

}  // namespace
}  // namespace voldfs::replica
