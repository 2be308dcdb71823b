#include "fuse/daemon/report_receivers.h"

#include <gtest/gtest.h>

namespace voldfs::fuse {
namespace {

// Returns one brick on the host "near", and 14 on each of "far" and "farther".
std::vector<client::BrickAddress> bricks_on_three_hosts() {
  std::vector<client::BrickAddress> bricks;
  for (uint16_t ordinal = 0; ordinal <= 28; ++ordinal) {
    const char* const remote = ordinal <= 14 ? "far" : "farther";
    bricks.push_back({{}, ordinal, ordinal == 0 ? "near" : remote, static_cast<uint16_t>(24200 + ordinal), ""});
  }
  return bricks;
}

// Each try begins with all bricks, as after a delivery that has run out of time. Only brick `taker` takes the report.
int tries_until_report_is_taken(ReportReceivers& receivers, const std::set<uint16_t>& up, uint16_t taker) {
  int tries = 0;
  for (bool is_taken = false; !is_taken && tries < 1000; ++tries) {
    auto untried = bricks_on_three_hosts();
    const client::BrickAddress receiver = receivers.take_best(untried, up);
    EXPECT_EQ(untried.size(), 28U);
    is_taken = receiver.ordinal == taker;
    receivers.note(receiver, is_taken);
  }
  return tries;
}

TEST(ReportReceiversTest, SilentHosts_CostOneTryEach_AndOnlyOnce) {
  for (size_t spread = 0; spread < 256; ++spread) {
    ReportReceivers receivers(spread);
    EXPECT_LE(tries_until_report_is_taken(receivers, {}, 0), 3) << spread;
    EXPECT_EQ(tries_until_report_is_taken(receivers, {}, 0), 1) << spread;
  }
}

TEST(ReportReceiversTest, BrickThatIsUp_IsTriedFirst) {
  for (size_t spread = 0; spread < 256; ++spread) {
    ReportReceivers receivers(spread);
    EXPECT_EQ(tries_until_report_is_taken(receivers, {20}, 20), 1) << spread;
  }
}

TEST(ReportReceiversTest, EveryBrick_GetsItsTurn) {
  for (uint16_t taker = 0; taker <= 28; ++taker) {
    ReportReceivers receivers(7);
    EXPECT_LE(tries_until_report_is_taken(receivers, {}, taker), 3 * 14) << taker;
  }
}

}  // namespace
}  // namespace voldfs::fuse
