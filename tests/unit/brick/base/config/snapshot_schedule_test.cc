#include "brick/base/config/snapshot_schedule.h"

#include <gtest/gtest.h>

namespace voldfs {
namespace {

class SnapshotScheduleTest : public testing::Test {
 protected:
  using Hours = std::vector<int64_t>;
  static constexpr int64_t kMonday = 1'799'020'800, kHour = 3'600;

  void keep(std::string_view text) { schedule_ = SnapshotSchedule::parse(text).value(); }
  // Does what the agent does, twice in each of these hours after kMonday.
  void run(int64_t first, int64_t last) {
    for (int64_t now = kMonday + first * kHour; now < kMonday + (last + 1) * kHour; now += kHour / 2) {
      if (!schedule_.is_due(list_, now)) continue;
      list_.snapshots.push_back({.number = list_.next++, .created_s = now, .is_scheduled = true});
      for (const Snapshot& each : schedule_.expired(list_)) std::erase(list_.snapshots, each);
    }
  }
  Hours kept() const {
    Hours hours;
    hours.reserve(list_.snapshots.size());
    for (const Snapshot& each : list_.snapshots) hours.push_back((each.created_s - kMonday) / kHour);
    return hours;
  }

  SnapshotSchedule schedule_ = SnapshotSchedule::parse("3x1h,3x1d").value();
  SnapshotList list_;
};

TEST_F(SnapshotScheduleTest, Text_IsPutInOrder) {
  keep("4x7d, 24x60m,30x1d,2x90s");
  EXPECT_EQ(schedule_.to_string(), "2x90s,24x1h,30x1d,4x1w");
  EXPECT_EQ(SnapshotSchedule::of({}).value().to_string(), "off");
  EXPECT_TRUE(SnapshotSchedule::parse("255x1h"));
  EXPECT_EQ(snapshot_timestamp(kMonday + 3'723), "_GMT-2027.01.04-01.02.03");
}

TEST_F(SnapshotScheduleTest, Text_Malformed_IsRefused) {
  for (const char* text :
       {"",       ",",        "1x1h,",      "24",     "24x",          "24x1",          "24xh",
        "x1h",    "0x1h",     "1x0h",       "-1x1h",  "1x1y",         "1x1M",          "1x1hh",
        "1x1.5h", "off,1x1h", "1x1h,2x60m", "256x1h", "200x1h,56x1d", "4294967297x1h", "1x99999999999w"})
    EXPECT_FALSE(SnapshotSchedule::parse(text)) << text;
}

TEST_F(SnapshotScheduleTest, Retention_KeepsTheFirstOfEachPeriodAndManualOnes) {
  keep("3x1h,3x1d,2x1w");
  list_.snapshots.push_back({.number = list_.next++, .created_s = kMonday});
  run(0, 400);
  EXPECT_EQ(kept(), (Hours{0, 168, 336, 360, 384, 398, 399, 400}));
  EXPECT_EQ(list_.next, 403U);
}

TEST_F(SnapshotScheduleTest, Off_TakesAndDeletesNothing) {
  run(0, 5);
  keep("off");
  EXPECT_FALSE(schedule_.is_due(list_, 2 * kMonday));
  EXPECT_FALSE(schedule_.is_missed(0, 0, kMonday));
  EXPECT_TRUE(schedule_.expired(list_).empty());
}

TEST_F(SnapshotScheduleTest, Clock_JumpsYearsAheadAndBack_CostsOnePlaceOfEachRule) {
  run(0, 60);
  run(99'999, 99'999);
  EXPECT_EQ(kept(), (Hours{24, 48, 59, 60, 99'999}));
  for (int flap = 0; flap < 10; ++flap) run(99'999, 99'999), run(60, 60);
  EXPECT_EQ(kept(), (Hours{24, 48, 59, 60, 99'999, 60}));
  run(61, 130);
  EXPECT_EQ(kept(), (Hours{72, 96, 120, 128, 129, 130}));
}

TEST_F(SnapshotScheduleTest, Broken_IsReplacedAtOnceAndStaysItsTime) {
  run(0, 5);
  list_.broken_through = list_.next - 1;
  EXPECT_TRUE(schedule_.expired(list_).empty());
  run(5, 20);
  EXPECT_EQ(kept(), (Hours{0, 5, 18, 19, 20}));
  EXPECT_FALSE(list_.is_broken(list_.snapshots[1].number));
  run(21, 80);
  EXPECT_EQ(kept(), (Hours{24, 48, 72, 78, 79, 80}));
}

TEST_F(SnapshotScheduleTest, Missed_OnlyWhenWellOverdue) {
  EXPECT_FALSE(schedule_.is_missed(kMonday, 1, kMonday + kHour + 900));
  EXPECT_TRUE(schedule_.is_missed(kMonday, 1, kMonday + kHour + 901));
  EXPECT_FALSE(schedule_.is_missed(0, kMonday, kMonday + 900));
  EXPECT_TRUE(schedule_.is_missed(0, kMonday, kMonday + 901));
  EXPECT_TRUE(schedule_.is_missed(2 * kMonday, 1, kMonday)) << "a snapshot from the future hides it";
}

}  // namespace
}  // namespace voldfs
