#include "brick/replica/role/chain_planner.h"

#include <gtest/gtest.h>

#include "brick/replica/role/upload_meter.h"

namespace voldfs::replica {
namespace {

// A writer without end. Rates are bytes per ms.
class ChainPlannerTest : public testing::Test {
 protected:
  bool is_tail(size_t number) const { return !planner_.middle_for(secondaries_.at(number).voter).is_none(); }
  bool is_chained() const { return is_tail(0) || is_tail(1); }
  // Returns for how much of that time there was a chain.
  int64_t run_for(int64_t duration_ms) {
    int64_t chained_ms = 0;
    for (const int64_t end_ms = now_ms_ + duration_ms; now_ms_ < end_ms; now_ms_ += kRoleTickMs) {
      const uint64_t rate = is_chained() ? chain_rate_ : direct_rate_;
      for (size_t i = 0; i < secondaries_.size(); ++i) {
        ChainPlanner::Secondary& each = secondaries_.at(i);
        each.transit = is_tail(i) ? Transit{} : backlog_;
        each.delivered_bytes = is_tail(i) ? 0 : rate * kRoleTickMs;
        each.is_behind = rate != 0 && !secondaries_.at(1 - i).is_late;
        if (!is_tail(i) || !is_tail_cut_off_) each.progressed_ms = now_ms_;
      }
      planner_.sample(now_ms_, secondaries_);
      chained_ms += is_chained() ? kRoleTickMs : 0;
    }
    return chained_ms;
  }

  ChainPlanner planner_;
  ChainPlanner::Secondaries secondaries_{{{Id::random()}, {Id::random()}}};
  Transit backlog_{1'000'000, 100'000};
  uint64_t direct_rate_ = 60'000, chain_rate_ = 120'000;
  bool is_tail_cut_off_ = false;
  int64_t now_ms_ = 1;
};

TEST_F(ChainPlannerTest, FullPort_IsChained_WithTheWritersHostAsTheTail) {
  for (const size_t writer : {0, 1}) {
    secondaries_.at(writer).uploaded_bytes = 1 + writer;
    EXPECT_GT(run_for(50'000), 49'000);
    EXPECT_TRUE(is_tail(writer));
  }
}

TEST_F(ChainPlannerTest, SmallChangesSlowDisksAndSlowLinks_StayDirect) {
  for (const Transit& transit : {Transit{0, 10'000}, Transit{1'000'000, 0}}) {
    backlog_ = transit;
    EXPECT_EQ(run_for(10'000), 0);
  }
  backlog_.in_flight = 100'000, direct_rate_ = 2'000;
  EXPECT_EQ(run_for(10'000), 0);
}

TEST_F(ChainPlannerTest, OneSecondary_LateAlone_StaysDirectToDetectSlowness) {
  secondaries_[0].is_late = true;
  EXPECT_EQ(run_for(10'000), 0);
}

TEST_F(ChainPlannerTest, Writer_Pauses_TheChainEnds_AndReturnsAtOnce) {
  for (int file = 0; file < 10; ++file) {
    direct_rate_ = 60'000, chain_rate_ = 120'000;
    EXPECT_GE(run_for(500), 300);
    direct_rate_ = chain_rate_ = 0;
    const Transit full = std::exchange(backlog_, {});
    EXPECT_LE(run_for(500), 200);
    backlog_ = full;
  }
}

TEST_F(ChainPlannerTest, ChainThatGainsNothing_IsTriedLessAndLess) {
  chain_rate_ = direct_rate_;
  EXPECT_LE(run_for(60'000), 6'000);
  EXPECT_LE(run_for(640'000), 10'000);
}

TEST_F(ChainPlannerTest, Tail_StandsStill_TheOtherOrderIsTriedNext) {
  run_for(5'000);
  const size_t tail = is_tail(0) ? 0 : 1;
  is_tail_cut_off_ = true;
  EXPECT_LE(run_for(1'000), 500);
  is_tail_cut_off_ = false;
  run_for(1'000);
  EXPECT_TRUE(is_tail(1 - tail));
}

TEST(UploadMeter, Host_IsFoundInAnySpelling_AndForgotten) {
  UploadMeter meter;
  for (const char* address : {"192.0.2.1", "::ffff:192.0.2.1", "192.0.2.2", ""}) meter.add(address, 1'000);
  EXPECT_EQ(meter.bytes_from("192.0.2.1"), 2'000U);
  for (int tick = 0; tick < 50; ++tick) meter.decay();
  EXPECT_EQ(meter.bytes_from("192.0.2.1"), 0U);
}

}  // namespace
}  // namespace voldfs::replica
