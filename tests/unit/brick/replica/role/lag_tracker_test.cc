#include <gtest/gtest.h>

#include <functional>

#include "brick/replica/role/lag_tracker.h"
#include "brick/replica/stream/changed_inodes.h"

namespace voldfs::replica {
namespace {

// A primary and two secondaries in simulated time.
class LagTrackerTest : public testing::Test {
 protected:
  struct Secondary {
    FollowerState state{.report = {}, .is_streaming = true, .is_awaited = true};
    Transit transit;
    LagTracker pace;
  };

  // Returns the first verdict within `seconds`. `step` gets the number of the sample.
  std::string slowness_within(int64_t seconds, const std::function<void(int64_t)>& step) {
    const int64_t threshold_ms = 4'000;
    for (int64_t tick = 0; tick < 10 * seconds; ++tick) {
      step(tick);
      now_ms_ += 100;
      primary_.sample_primary(now_ms_, change_wait_ms_, sync_wait_ms_);
      for (Secondary* each : {&a_, &b_}) each->pace.sample_secondary(now_ms_, each->state, sent_, each->transit);
      using Two = std::array<const LagTracker*, 2>;
      const Slowness of_a = a_.pace.detect_slowness(Two{&primary_, &b_.pace}, threshold_ms);
      if (of_a != Slowness::kNone) return "a " + to_string(of_a);
      if (b_.pace.detect_slowness(Two{&primary_, &a_.pace}, threshold_ms) != Slowness::kNone) return "b";
      if (primary_.detect_slow_uplink(Two{&a_.pace, &b_.pace}, do_links_seem_slow_, client_bytes_, threshold_ms))
        return "primary link";
      if (primary_.detect_slowness(Two{&a_.pace, &b_.pace}, threshold_ms) != Slowness::kNone) return "primary disk";
    }
    return "";
  }
  static void saturate(Secondary& secondary, uint64_t mbit_per_s) {
    secondary.transit = {100'000, 30'000, secondary.transit.acknowledged + 12'500 * mbit_per_s};
  }
  // A sync begins every `period` samples, and takes `length` of them.
  static void sync(Secondary& secondary, int64_t tick, int64_t period, int64_t length) {
    secondary.state.report.syncing.assign(tick % period < length ? 1 : 0, static_cast<uint64_t>(1 + tick / period));
  }

  LagTracker primary_;
  Secondary a_, b_;
  bool do_links_seem_slow_ = false;
  uint64_t sent_ = 0, client_bytes_ = 0;
  int64_t now_ms_ = 0, change_wait_ms_ = 0, sync_wait_ms_ = 0;
};

TEST_F(LagTrackerTest, LinkOfTenMbit_IsSlow) {
  EXPECT_EQ(slowness_within(5, [&](int64_t) { saturate(a_, 10); }), "a link");
}

TEST_F(LagTrackerTest, ProbeThatNeverArrives_IsASlowLink) {
  EXPECT_EQ(slowness_within(5, [&](int64_t) { a_.transit.in_flight = 9'000; }), "a link");
}

TEST_F(LagTrackerTest, BothLinks_AreThePrimarysFault_OnlyIfTheyCarryLittle) {
  do_links_seem_slow_ = true;
  EXPECT_EQ(slowness_within(600, [&](int64_t) { ++sent_, saturate(a_, 20), saturate(b_, 20); }), "");
  EXPECT_EQ(slowness_within(5, [&](int64_t) { ++sent_, saturate(a_, 10), saturate(b_, 10); }), "primary link");
}

TEST_F(LagTrackerTest, SlowProbes_AreASlowLink_UnlessTheyPassOrClientsFillIt) {
  EXPECT_EQ(slowness_within(600, [&](int64_t tick) { do_links_seem_slow_ = tick % 30 != 0; }), "");
  EXPECT_EQ(slowness_within(600, [&](int64_t) { client_bytes_ = 1'250'000; }), "");
  EXPECT_EQ(slowness_within(9, [&](int64_t) { client_bytes_ = 125'000; }), "primary link");
}

TEST_F(LagTrackerTest, SyncsOfSeconds_AreSlow_OnlyBesideFarQuickerOnes) {
  EXPECT_EQ(slowness_within(600, [&](int64_t tick) { sync(a_, tick, 60, 60), sync(b_, tick, 60, 20); }), "");
  EXPECT_EQ(slowness_within(600, [&](int64_t tick) { sync(a_, tick, 3, 3), sync(b_, tick, 3, 0); }), "");
  EXPECT_EQ(slowness_within(9, [&](int64_t tick) { sync(a_, tick, 20, 20); }), "a disk");
}

TEST_F(LagTrackerTest, FullLoad_WithOneReplicaAtHalfTheSpeed_DropsNobody) {
  sent_ = 30;
  EXPECT_EQ(slowness_within(600,
                            [&](int64_t tick) {
                              a_.state.report.applied = ++sent_ - 30;
                              b_.state.report.applied = sent_ - static_cast<uint64_t>(tick % 2);
                            }),
            "");
}

TEST_F(LagTrackerTest, Primary_IsSlowByASync_ButNotByOneLongChange) {
  EXPECT_EQ(slowness_within(25, [&](int64_t) { change_wait_ms_ += 100; }), "");
  EXPECT_EQ(slowness_within(5, [&](int64_t) { sync_wait_ms_ += 100; }), "primary disk");
}

TEST_F(LagTrackerTest, EqualDisksWithALongBacklog_DropNobody_AlsoIfOneEndsFarLater) {
  const DiskLoad busy{.works = true, .is_saturated = true};
  EXPECT_EQ(slowness_within(500,
                            [&](int64_t tick) {
                              a_.pace.sample_disk(tick < 4'200 ? busy : DiskLoad{});
                              b_.pace.sample_disk(tick > 80 && tick < 3'000 ? busy : DiskLoad{});
                              sync(a_, tick, 10'000, 4'200);
                            }),
            "");
}

TEST_F(LagTrackerTest, DiskThatWorksAlone_IsSlow_UnlessItServesReads) {
  a_.pace.sample_disk({.works = true, .reads = true, .is_saturated = true});
  EXPECT_EQ(slowness_within(600, [&](int64_t tick) { sync(a_, tick, 20, 20); }), "");
  a_.pace.sample_disk({.works = true, .is_saturated = true});
  EXPECT_EQ(slowness_within(25, [&](int64_t tick) { sync(a_, tick, 20, 20); }), "a disk");
}

TEST(ChangedInodesTest, Count_IsOfInodesAndNotOfChanges) {
  ChangedInodes changed;
  uint64_t index = 0;
  while (index < 50'000) ++index, changed.note({1, index}, index);
  for (int write = 0; write < 1'000; ++write) changed.note({1, 7}, ++index);
  EXPECT_NEAR(static_cast<double>(changed.count_after(0)), 50'000, 2'000);
  EXPECT_EQ(changed.count_after(50'000), 1U);
  EXPECT_EQ(changed.count_after(index), 0U);
}

}  // namespace

}  // namespace voldfs::replica
