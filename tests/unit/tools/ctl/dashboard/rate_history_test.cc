#include "tools/ctl/dashboard/rate_history.h"

#include <gtest/gtest.h>

namespace voldfs::ctl {
namespace {

nlohmann::json rates_of_bricks() {
  return nlohmann::json::parse(R"([
    {"volume": "a", "ops_per_s": 30, "read_bytes_per_s": 1, "written_bytes_per_s": 2, "latency_us": 100},
    {"volume": "b", "ops_per_s": 10, "read_bytes_per_s": 4, "written_bytes_per_s": 8, "latency_us": 500},
    {"volume": "idle", "ops_per_s": 0, "read_bytes_per_s": 0, "written_bytes_per_s": 0, "latency_us": null},
    {"volume": "down"}])");
}

TEST(RateHistory, SeveralBricks_RatesAreSummedAndLatencyIsWeighted) {
  RateHistory history;
  history.add(1000, rates_of_bricks());
  EXPECT_EQ(history.of("", 1500), nlohmann::json::parse(R"([
    {"age_ms": 500, "ops_per_s": 40, "read_bytes_per_s": 5, "written_bytes_per_s": 10, "latency_us": 200}])"));
  EXPECT_EQ(history.of("b", 1500).at(0).at("latency_us"), 500);
  EXPECT_TRUE(history.of("idle", 1500).at(0).at("latency_us").is_null());
  EXPECT_TRUE(history.of("down", 1500).empty());
}

TEST(RateHistory, SamplesBeyondTheSpan_AreDropped) {
  RateHistory history;
  history.add(0, rates_of_bricks());
  history.add(RateHistory::kSpanMs, rates_of_bricks());
  EXPECT_EQ(history.of("a", RateHistory::kSpanMs).size(), 2U);
  history.add(RateHistory::kSpanMs + 1, nlohmann::json::array());
  EXPECT_EQ(history.of("a", RateHistory::kSpanMs + 1).size(), 1U);
}

}  // namespace
}  // namespace voldfs::ctl
