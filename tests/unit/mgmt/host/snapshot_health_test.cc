#include "mgmt/host/snapshot_health.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "brick/base/config/snapshot_list.h"

namespace voldfs::mgmt {
namespace {

// The bricks n:/0 and n:/1, which is the root's home, with two hourly snapshots.
class SnapshotHealthTest : public testing::Test {
 protected:
  SnapshotHealthTest() {
    map_.name = "vol";
    map_.root_home = 2;
    map_.options[kSnapshotKeepOption] = "2x1h";
    const status::Snapshots kept{.list = {{1, "old", now_ - 3'700, true}, {2, "new", now_ - 100, true}},
                                 .bytes = 100,
                                 .inodes = 3,
                                 .scheduled_since = 1};
    for (uint16_t index = 0; index < 2; ++index) {
      dht::BrickEntry& brick = map_.bricks.emplace_back();
      brick.id = Id::random();
      brick.ordinal = index + 1;
      brick.node = "n";
      brick.path = "/" + std::to_string(index);
      live(index) = {
          {"online", true}, {"total_bytes", 1000}, {"free_bytes", 250}, {"snapshots", status::written(kept)}};
    }
  }
  Json& live(size_t index) { return bricks_[map_.bricks[index].id.uuid()]; }
  Json& report(size_t index) { return live(index)["snapshots"]; }
  Json health() const { return status::written(SnapshotHealth::of(map_, bricks_, now_).value_or(SnapshotHealth{})); }
  Json findings() const { return examine_snapshots(map_, bricks_, now_); }
  void expect_finding(const std::string& what, const std::string& mend) const {
    ASSERT_EQ(findings().size(), 1U) << findings();
    EXPECT_THAT(findings()[0].value("what", ""), testing::HasSubstr(what));
    EXPECT_THAT(findings()[0].value("mend", ""), testing::HasSubstr(mend));
  }

  int64_t now_ = 1'800'000'000;
  dht::VolumeMap map_;
  Json bricks_;
};

TEST_F(SnapshotHealthTest, Sound_HasTheHomesListAndTheRoomOfAll) {
  report(0)["list"].erase(1);
  EXPECT_EQ(health(), (Json{{"count", 2},
                            {"broken", 0},
                            {"age_s", 100},
                            {"bytes", 200},
                            {"inodes", 6},
                            {"schedule", "2x1h"},
                            {"missed", false}}));
  EXPECT_EQ(findings(), Json::array());
}

TEST_F(SnapshotHealthTest, Missed_ShowsAlsoIfTheHomeHasRestartedOrIsDown) {
  now_ += 7'200;
  report(1)["scheduled_since"] = now_;
  expect_finding("missed a scheduled snapshot (schedule: 2x1h)", "the log of brick n:/1");
  live(1) = {{"online", false}};
  EXPECT_EQ(health()["missed"], true);
  report(0)["scheduled_since"] = now_;
  EXPECT_EQ(health()["missed"], false);
}

TEST_F(SnapshotHealthTest, Broken_OnOneBrick_IsBrokenWithAllBefore) {
  report(0)["list"][1]["broken"] = true;
  expect_finding("Snapshot new of volume vol is broken, and so is every older snapshot (1 more).",
                 "snapshot delete vol@new");
  EXPECT_EQ(health()["age_s"], nullptr);
}

TEST_F(SnapshotHealthTest, Incomplete_IsNamedOnceAfterTwoMinutes) {
  for (const size_t index : {0, 1}) report(index).update({{"incomplete", 3}, {"incomplete_since", now_ - 119}});
  EXPECT_EQ(findings(), Json::array());
  ++now_;
  expect_finding("started 2 minutes ago", "aborted");
}

TEST_F(SnapshotHealthTest, BricksError_IsPassedOn) {
  report(0)["error"] = "No list";
  expect_finding("n:/0 of volume vol has a problem with its snapshots: No list.", "dmesg");
}

TEST_F(SnapshotHealthTest, FillingDisk_IsNamedIfSnapshotsMatter) {
  live(0)["free_bytes"] = 249;
  expect_finding("use 10 % of the space of brick n:/0, and only 24 % is free", "delete the oldest");
  report(0)["bytes"] = 49;
  EXPECT_EQ(findings(), Json::array());
  live(0).update({{"total_inodes", 100}, {"free_inodes", 2}});
  expect_finding("use 3 % of the inodes", "delete the oldest");
}

}  // namespace
}  // namespace voldfs::mgmt
