#include <gtest/gtest.h>

#include "brick/replica/tree/digest_table.h"
#include "brick/replica/verify/repair_plan.h"

namespace voldfs::replica {
namespace {

class Judgement : public testing::Test {
 protected:
  using enum Mark;
  using Marks = std::vector<Mark>;
  static constexpr Reading kOne{10}, kOther{11}, kBad{Reading::kUnreadable}, kLost{Reading::kAbsent, 1};

  // Each element of `ranges` has the readings of one probe.
  Marks marks(const std::vector<std::vector<Reading>>& ranges, std::vector<Evidence> evidence = {},
              const Id& source = {}, Item::Kind kind = Item::Kind::kData) const {
    const size_t copies = ranges.front().size();
    evidence.resize(copies);
    Difference difference{{1, 1}, {}, std::move(evidence)};
    for (const auto& readings : ranges) difference.mismatches.push_back({{kind, {1, 1}}, readings});
    return judge(difference, std::span(voters).first(copies), source);
  }
  Evidence copy_of(size_t replica) const { return {.origin = DigestTable::origin_of(voters[replica])}; }
  static Judged judged(const Marks& each) { return {{{1, 1}, {}, std::vector<Evidence>(each.size())}, each}; }

  const std::vector<Id> voters{Id::random(), Id::random(), Id::random(), Id::random()};
};

TEST_F(Judgement, ReadableCopy_BeatsAnyNumberOfOthers) {
  EXPECT_EQ(marks({{kBad, kBad, kOne}}), (Marks{kDamaged, kDamaged, kNone}));
  EXPECT_EQ(marks({{kLost, kLost, kOne}}), (Marks{kWithheld, kWithheld, kNone}));
  EXPECT_EQ(marks({{kBad, kBad}}, {}, voters[0]), (Marks{kDamaged, kDamaged}));
}

TEST_F(Judgement, HealedCopy_VotesOnlyAgainstItsOrigin) {
  EXPECT_EQ(marks({{kOne, kOne, kOther}}), (Marks{kNone, kNone, kWithheld}));
  EXPECT_EQ(marks({{kOne, kOne, kOther}}, {{}, copy_of(0)}), Marks(3, kTied));
  EXPECT_EQ(marks({{kOne, kOne, kOther}}, {copy_of(3), copy_of(3)}), Marks(3, kTied));
  EXPECT_EQ(marks({{kOne, kOne, kOther}}, {copy_of(2), copy_of(2)}), (Marks{kNone, kNone, kWithheld}));
}

TEST_F(Judgement, Tie_IsBrokenByDigests_ThenByEntries_ThenByTheAdministrator) {
  EXPECT_EQ(marks({{kOne, kOther}}), Marks(2, kTied));
  EXPECT_EQ(marks({{kOne, kOther}}, {}, voters[0]), (Marks{kNone, kWithheld}));
  EXPECT_EQ(marks({{kOne, kOther}}, {{}, {Standing::kConfirmed}}, voters[0]), (Marks{kWithheld, kNone}));
  EXPECT_EQ(marks({{kOne, kOne, kOther}}, {{Standing::kRefuted}}), (Marks{kWithheld, kWithheld, kNone}));
  EXPECT_EQ(marks({{{10, 2}, {11, 4}}}, {}, {}, Item::Kind::kEntry), (Marks{kDamaged, kNone}));
  EXPECT_EQ(marks({{{10, 2}, {11, 4}}}, {{.path = "/lost+found"}}, {}, Item::Kind::kEntry), (Marks{kNone, kDamaged}));
}

TEST_F(Judgement, EveryCopyIsWrongSomewhere_NoneIsWithheld) {
  EXPECT_EQ(marks({{kOther, kOne, kOne}, {kOne, kOther, kOne}, {kOne, kOne, kOther}}), Marks(3, kTied));
}

TEST_F(Judgement, Repair_MovesTheRoleOnlyWhereThatGains) {
  using enum RepairStep::Action;
  std::vector all{judged({kWithheld, kNone})};
  EXPECT_EQ(plan_repair(all, 2, false), (RepairStep{kHandOver, 1}));
  all.push_back(judged({kNone, kWithheld}));
  EXPECT_EQ(plan_repair(all, 2, false), std::nullopt);
  EXPECT_EQ(plan_repair(all, 2, true), (RepairStep{kHeal, 1}));
  all[1].difference.evidence[1].needs_fsck = true;
  EXPECT_EQ(plan_repair(all, 2, true), (RepairStep{kHandOver, 1}));
  all[0].difference.evidence[0].needs_fsck = true;
  EXPECT_EQ(plan_repair(all, 2, true), std::nullopt);
}

}  // namespace

}  // namespace voldfs::replica
