#include "brick/replica/role/mount_reach.h"

#include <gtest/gtest.h>

#include <array>
#include <list>

namespace voldfs::replica {
namespace {

class MountReachTest : public testing::Test {
 protected:
  struct Part {
    Id voter = Id::random();
    PrimarySearches searches;
    MountReach reach{searches, Timeouts()};
    std::list<PrimarySearches::Entry> asked;

    void ask(const Id& client, const std::string& address, bool may_mount = true) {
      asked.emplace_back(searches, client, address, may_mount);
    }
  };

  // Where the role goes from `primary`, which serves the mounts in heard_. None: it stays.
  Id step_down(Part& primary) {
    std::vector<Id> candidates;
    for (Part& other : parts_) {
      if (&other == &primary) continue;
      primary.reach.take_report(other.voter, other.reach.report());
      candidates.push_back(other.voter);
    }
    const std::vector<AddressList> servers{AddressList::parse("10.0.0.1").value()};
    const auto successor = primary.reach.better_reached(candidates, heard_, servers);
    if (!successor) return {};
    primary.reach.step_down_for(*successor);
    return successor->voter;
  }

  // The mounts ask all replicas but this one.
  void cut_off(const Part& primary, const std::map<Id, std::string>& mounts) {
    for (Part& part : parts_) {
      part.asked.clear();
      for (const auto& [client, address] : mounts)
        if (&part != &primary) part.ask(client, address);
    }
  }

  std::array<Part, 3> parts_;
  std::map<Id, std::string> heard_;
  const Id mount_ = Id::random();
};

TEST_F(MountReachTest, OnlyTheServersReachThePrimary_ItStepsDown_AndMissesTheMountUntilItAsks) {
  heard_ = {{Id::random(), ""}, {Id::random(), "10.0.0.1"}};
  parts_[2].ask(mount_, "10.1.0.1");
  EXPECT_EQ(step_down(parts_[0]), parts_[2].voter);
  EXPECT_TRUE(parts_[0].reach.is_searching(mount_));
  parts_[0].ask(Id::random(), "10.1.0.2");
  EXPECT_TRUE(parts_[0].searches.misses_mounts());
  parts_[0].ask(Id::random(), "10.1.0.1");
  EXPECT_FALSE(parts_[0].searches.misses_mounts());
  EXPECT_EQ(step_down(parts_[2]), parts_[0].voter);  // for two hosts
  EXPECT_TRUE(parts_[2].reach.has_stepped_down(parts_[0].voter));
}

TEST_F(MountReachTest, ManyMountsOfOneHost_DoNotOutweighAnotherHost) {
  heard_ = {{Id::random(), "10.1.0.9"}};
  for (int i = 0; i < 5; ++i) parts_[1].ask(Id::random(), "10.1.0.1");
  EXPECT_EQ(step_down(parts_[0]), Id{});
  parts_[1].ask(Id::random(), "10.1.0.2");
  EXPECT_EQ(step_down(parts_[0]), parts_[1].voter);
}

TEST_F(MountReachTest, MountsThatReachThePrimaryOrAreRefused_DoNotCount) {
  for (Part& part : parts_) part.ask(mount_, "10.1.0.1");
  parts_[1].ask(Id::random(), "10.1.0.2", false);
  EXPECT_EQ(step_down(parts_[0]), Id{});
}

TEST_F(MountReachTest, HostsThatMissEveryPrimary_MoveTheRoleOnlySoOften) {
  std::map<Id, std::string> mounts{{mount_, "10.1.0.1"}};
  const auto follow = [&](size_t primary) { return cut_off(parts_[primary], mounts), step_down(parts_[primary]); };
  EXPECT_EQ(follow(0), parts_[1].voter);
  EXPECT_EQ(follow(1), parts_[2].voter);
  EXPECT_EQ(follow(2), Id{});
  mounts[Id::random()] = "10.1.0.2";
  EXPECT_EQ(follow(2), parts_[0].voter);
  EXPECT_EQ(follow(0), Id{});
}

TEST_F(MountReachTest, PrimaryThatGetsTheRoleBackForAnotherReason_StepsDownOnlyThreeTimes) {
  for (const Id& expected : {parts_[1].voter, parts_[1].voter, parts_[1].voter, Id{}}) {
    cut_off(parts_[0], {{mount_, "10.1.0.1"}});
    EXPECT_EQ(step_down(parts_[0]), expected);
  }
}

TEST_F(MountReachTest, Report_OfAWrongSize_IsSkipped) {
  parts_[1].ask(mount_, "10.1.0.1");
  const std::vector<std::byte> report = parts_[1].reach.report();
  ASSERT_EQ(report.size(), 32U);
  for (size_t size = 0; size < report.size(); ++size) {
    parts_[0].reach.take_report(parts_[1].voter, std::span(report).first(size));
    EXPECT_FALSE(parts_[0].reach.is_searching(mount_)) << size;
  }
}

}  // namespace
}  // namespace voldfs::replica
