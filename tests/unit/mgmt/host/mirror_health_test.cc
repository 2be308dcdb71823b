#include "mgmt/host/mirror_health.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "brick/base/config/snapshot_list.h"
#include "mgmt/host/snapshot_health.h"

namespace voldfs::mgmt {
namespace {

// The volume has two bricks, of which the second is the root's home. It has an hourly schedule and one snapshot.
class MirrorHealthTest : public testing::Test {
 protected:
  static constexpr int64_t kStartS = 1'800'000'000, kHourS = 3'600, kDayS = 24 * kHourS;

  MirrorHealthTest() {
    map_.name = "vol";
    map_.root_home = 2;
    map_.options[kSnapshotKeepOption] = "2x1h,2x1d";
    map_.keys = {.next = 3, .valid = {{.number = 2, .name = "offsite"}}};
    for (uint16_t ordinal = 1; ordinal <= 2; ++ordinal) {
      dht::BrickEntry& brick = map_.bricks.emplace_back();
      brick.id = Id::random();
      brick.ordinal = ordinal;
    }
  }

  status::Mirror& be_mirror() {
    return mirroring_.mirror.held.emplace(status::Mirror{.volume = "origin",
                                                         .sealed_key = std::string("00"),
                                                         .state = status::MirrorState::kStarted,
                                                         .period_s = kHourS,
                                                         .snapshot = "first",
                                                         .snapshot_taken = kStartS,
                                                         .synced = kStartS + 60});
  }
  status::Follower& be_source() {
    return mirroring_.followers.emplace_back(
        status::Follower{.key = 2, .base = 1, .base_taken = kStartS, .since = kStartS, .reported = kStartS});
  }

  status::Bricks bricks() const {
    status::Bricks bricks;
    bricks[map_.bricks[reporter_].id.uuid()] = {
        .online = true, .snapshots = status::Snapshots{.list = list_, .scheduled_since = 1, .mirroring = mirroring_}};
    return bricks;
  }
  MirrorHealth after(int64_t seconds) const {
    return MirrorHealth::of(map_, bricks(), kStartS + seconds).value_or(MirrorHealth());
  }
  void expect_limit(int64_t seconds) const {
    EXPECT_FALSE(after(seconds).is_late());
    EXPECT_TRUE(after(seconds + 1).is_late());
  }
  // Returns one line for each finding.
  std::string findings_after(int64_t seconds) const {
    std::string text;
    for (const Json& each : examine_mirrors(map_, bricks(), kStartS + seconds))
      text += each.value("severity", "") + ": " + each.value("what", "") + " -> " + each.value("mend", "") + "\n";
    return text;
  }
  void expect_finding(int64_t seconds, const std::string& pattern) const {
    EXPECT_THAT(findings_after(seconds), testing::MatchesRegex(pattern + "[^\n]*\n"));
  }

  dht::VolumeMap map_;
  std::vector<status::Snapshot> list_ = {{1, "first", kStartS, true}};
  status::Mirroring mirroring_;
  size_t reporter_ = 1;
};

TEST_F(MirrorHealthTest, Mirror_IsLateAfterThreeBoundedPeriods) {
  status::Mirror& mirror = be_mirror();
  expect_limit(3 * kHourS);
  EXPECT_EQ(findings_after(3 * kHourS), "");
  const std::pair<int64_t, int64_t> limits[] = {{2, 30}, {0, 3 * kDayS}, {-1, 3 * kDayS}, {INT64_MAX, 21 * kDayS}};
  for (const auto& [period_s, limit_s] : limits) {
    mirror.period_s = period_s;
    expect_limit(limit_s);
  }
}

TEST_F(MirrorHealthTest, Mirror_WrongTimeFromTheSource_DoesNotHideTheLag) {
  status::Mirror& mirror = be_mirror();
  mirror.snapshot_taken = INT64_MAX;
  expect_limit(3 * kHourS + 60);
  mirror.snapshot_taken = INT64_MIN;
  EXPECT_TRUE(after(0).is_late());
}

TEST_F(MirrorHealthTest, Mirror_InItsFirstCopy_IsLateOnlyByAnError) {
  status::Mirror& mirror = be_mirror();
  mirror.snapshot.clear();
  const Json shown = status::written(after(100 * kDayS).mirrors.at(0));
  EXPECT_EQ(shown.at("lag_s"), nullptr);
  EXPECT_EQ(shown.at("late"), false);
  EXPECT_FALSE(shown.contains("sealed_key"));
  mirror.error = "It is full.";
  mirror.error_since = kStartS + kDayS;
  expect_limit(kDayS + 3 * kHourS);
  expect_finding(kDayS, "warning: .*It is full.");
}

TEST_F(MirrorHealthTest, Mirror_Late_NamesTheCause) {
  status::Mirror& mirror = be_mirror();
  expect_finding(kDayS, "error: .*24 hours old. The source has taken no newer snapshot.*config origin keep");
  mirror.round = status::MirrorRound{.bytes_left = 5 << 20};
  mirror.bwlimit = 2048;
  expect_finding(kDayS, "error: .*5 MiB left.*bwlimit is 2 KiB");
  mirror.error = "Bad\033name.";
  expect_finding(kDayS, "error: .*Bad.x1bname");
}

TEST_F(MirrorHealthTest, Mirror_StoppedOrPromoted_IsNotLate) {
  status::Mirror& mirror = be_mirror();
  mirror.needs_repair = true;
  expect_finding(0, "warning: .*files that differ");
  mirror.needs_repair = false;
  mirror.state = status::MirrorState::kStopped;
  expect_finding(kDayS, "warning: .*is stopped");
  mirror.state = status::MirrorState::kPromoted;
  EXPECT_EQ(findings_after(kDayS), "");
}

TEST_F(MirrorHealthTest, Mirror_HomeIsDown_IsStillLate) {
  be_mirror();
  reporter_ = 0;
  expect_limit(3 * kHourS);
}

TEST_F(MirrorHealthTest, Mirror_MissesNoScheduledSnapshotUntilAfterItsPromotion) {
  const auto has_missed = [&](int64_t seconds) {
    return SnapshotHealth::of(map_, bricks(), kStartS + seconds).value_or(SnapshotHealth()).missed;
  };
  status::Mirror& mirror = be_mirror();
  EXPECT_FALSE(has_missed(kDayS));
  mirror.state = status::MirrorState::kPromoted;
  mirror.state_since = kStartS + kDayS;
  EXPECT_FALSE(has_missed(kDayS));
  EXPECT_TRUE(has_missed(2 * kDayS));
}

TEST_F(MirrorHealthTest, Follower_IsLateByTheOwnSchedule) {
  status::Follower& follower = be_source();
  EXPECT_EQ(after(0).followers.at(0).snapshot, "first");
  expect_limit(3 * kHourS);
  follower.base = 0;
  follower.base_taken = 0;
  follower.reported = kStartS + kDayS;
  expect_limit(kDayS + 3 * kHourS);
}

TEST_F(MirrorHealthTest, Follower_Late_NamesTheCause) {
  status::Follower& follower = be_source();
  follower.reported = kStartS + kDayS;
  list_.push_back({2, "before-restore", kStartS});
  expect_finding(kDayS, "error: Mirror offsite of volume vol .*no newer snapshot");
  list_.push_back({3, "second", kStartS});
  expect_finding(kDayS, "error: .*has not reported since 2027-01-16 08:00:00 UTC.*key vol revoke offsite");
  follower.goal = 3;
  expect_finding(kDayS, "error: .*A round is still running");
  follower.error = "It is full.";
  expect_finding(0, "warning: .*It is full.");
  expect_finding(kDayS, "error: .*It is full.");
  expect_finding(2 * kDayS, "error: .*has not reported since");
}

TEST_F(MirrorHealthTest, Follower_RevokedOrLongSilent_IsIgnored) {
  status::Follower& follower = be_source();
  EXPECT_EQ(after(status::kMirrorSpareS).followers.size(), 1U);
  EXPECT_EQ(after(status::kMirrorSpareS + 1).followers.size(), 0U);
  follower.key = 1;
  EXPECT_EQ(after(0).followers.size(), 0U);
}

}  // namespace
}  // namespace voldfs::mgmt
