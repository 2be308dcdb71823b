#include "brick/replica/role/view_plan.h"

#include <gtest/gtest.h>

#include <cctype>

namespace voldfs::replica {
namespace {

// A replica is a letter, and the primary is `a`. A capital letter is a new disk in the same entry of the map.
class ViewPlan : public testing::Test {
 protected:
  static Id id(char letter) {
    Id voter;
    voter.bytes.front() = static_cast<uint8_t>(std::tolower(letter));
    voter.bytes.back() = static_cast<uint8_t>(letter);
    return voter;
  }
  static std::vector<Id> ids(std::string_view letters) {
    std::vector<Id> voters(letters.size());
    std::ranges::transform(letters, voters.begin(), id);
    return voters;
  }
  static std::string letters(const std::vector<Id>& voters) {
    std::string text;
    for (const Id& voter : voters) text += static_cast<char>(voter.bytes.back());
    return text;
  }
  // `w` is a witness.
  void map(std::string_view staying, std::string_view leaving = "") {
    goal_.replicas.clear();
    for (const char letter : staying) goal_.replicas.push_back({id(letter), "", "", 0, "", "", letter == 'w', false});
    for (const char letter : leaving) goal_.replicas.push_back({id(letter), "", "", 0, "", "", letter == 'w', true});
  }
  void begin(std::string_view in_sync, std::string_view voters, uint32_t minimum) {
    view_.primary = id('a');
    view_.in_sync = ids(in_sync);
    view_.voters = ids(voters);
    view_.min_in_sync = minimum;
    map(voters);
  }
  // Those that are not named are silent. Returns "IN_SYNC of VOTERS min N".
  std::string step(const std::string& current, const std::string& to_heal = "") {
    SetFacts facts{{}, ids(current + to_heal), is_primary_damaged_};
    for (const char letter : current)
      if (letter != 'w') facts.health[id(letter)] = Health::kCurrent;
    for (const char letter : to_heal) facts.health[id(letter)] = Health::kNeedsHeal;
    view_ = plan_view(view_, goal_, facts);
    return letters(view_.in_sync) + " of " + letters(view_.voters) + " min " + std::to_string(view_.min_in_sync);
  }

  View view_;
  SetGoal goal_;
  bool is_primary_damaged_ = false;
};

TEST_F(ViewPlan, LeavingReplica_StaysWhileThePrimaryIsDamaged) {
  begin("ab", "ab", 1);
  map("ac", "b");
  is_primary_damaged_ = true;
  EXPECT_EQ(step("bc"), "abc of abc min 1");
  is_primary_damaged_ = false;
  EXPECT_EQ(step("bc"), "ac of ac min 1");
}

TEST_F(ViewPlan, NewSet_GrowsAsReplicasJoin) {
  begin("a", "a", 1);
  map("abc");
  EXPECT_EQ(step("", "bc"), "a of a min 1");
  EXPECT_EQ(step("b", "c"), "ab of ab min 2");
  EXPECT_FALSE(is_settled(view_, goal_));
  EXPECT_EQ(step("bc"), "abc of abc min 2");
  EXPECT_TRUE(is_settled(view_, goal_));
}

TEST_F(ViewPlan, Witness_VotesAndIsNeverInSync) {
  begin("a", "a", 1);
  map("abw");
  EXPECT_EQ(step("bw"), "ab of abw min 1");
  EXPECT_EQ(step("w"), "a of abw min 1");
}

TEST_F(ViewPlan, AtTheMinimum_AReplicaIsRemovedOnlyToHealIt) {
  begin("abc", "abc", 2);
  EXPECT_EQ(step("b"), "ab of abc min 2");
  EXPECT_EQ(step("", "c"), "ab of abc min 2");
  EXPECT_EQ(step("", "bc"), "a of abc min 2");
}

TEST_F(ViewPlan, LoweredMinimum_RisesWhenAnotherIsBack) {
  begin("ab", "abc", 1);
  EXPECT_EQ(step("", "c"), "a of abc min 1");
  EXPECT_EQ(step("c"), "ac of abc min 2");
}

TEST_F(ViewPlan, NewDisk_TakesTheVoteOfTheOldOneWhenItJoins) {
  begin("ab", "abc", 2);
  EXPECT_EQ(step("b", "C"), "ab of abc min 2");
  EXPECT_EQ(step("bC"), "abC of abC min 2");
}

TEST_F(ViewPlan, ReplacedReplica_StaysUntilAllOthersAreCurrent) {
  begin("abc", "abc", 2);
  map("abd", "c");
  EXPECT_EQ(step("bc", "d"), "abc of abc min 2");
  EXPECT_EQ(step("cd"), "acd of abcd min 2");
  EXPECT_EQ(step("bcd"), "adb of abd min 2");
}

TEST_F(ViewPlan, DeadReplica_LosesItsVoteToItsReplacement) {
  begin("ab", "abc", 2);
  map("abd");
  EXPECT_EQ(step("bd"), "abd of abd min 2");
}

TEST_F(ViewPlan, Shrinking_NeverDropsThePrimary) {
  begin("abc", "abc", 2);
  map("b", "ac");
  EXPECT_EQ(step("bc"), "ab of ab min 1");
  EXPECT_FALSE(is_settled(view_, goal_));
  map("a", "bc");
  EXPECT_EQ(step("b"), "a of a min 1");
  EXPECT_TRUE(is_settled(view_, goal_));
}

}  // namespace
}  // namespace voldfs::replica
