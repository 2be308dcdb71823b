#include "tools/ctl/cluster/activity/activity.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "tools/ctl/cluster/activity/live_top.h"

namespace voldfs::ctl {
namespace {

// Each brick has served one client so many writes, of 1000 bytes and 50 microseconds.
Reading reading_after_writes(int count, int writes) {
  Reading reading;
  status::Bricks& bricks = reading.status.held.emplace().bricks;
  reading.state["volumes"]["vol"]["started"] = true;
  const Json write = {{"count", writes}, {"microseconds", 50 * writes}, {"bytes_in", 1000 * writes}};
  Json client = {{"client", "c"}, {"session", 1}, {"requests", writes}};
  client.update(write);
  for (int i = 0; i < count; ++i) {
    const std::string id = std::to_string(i);
    reading.state["volumes"]["vol"]["map"]["bricks"].push_back({{"id", id}, {"node", "n"}, {"path", "/b" + id}});
    bricks[id] = Json{{"online", true},
                      {"pid", 7},
                      {"since", 1},
                      {"operations", {{"write", write}, {"status", write}}},
                      {"clients", Json::array({client})}};
  }
  return reading;
}

TEST(ActivityTest, Rates_AreSummedOverBricks_WithoutTheWatchersOwnCalls) {
  const Json activity = activity_between(reading_after_writes(2, 10), reading_after_writes(2, 30), 2);
  EXPECT_EQ(activity.at("bricks")[0].at("ops_per_s"), 10);
  for (const char* table : {"clients", "operations"}) {
    ASSERT_EQ(activity.at(table).size(), 1U);
    EXPECT_EQ(activity.at(table)[0].at("written_bytes_per_s"), 20'000);
    EXPECT_EQ(activity.at(table)[0].at("latency_us"), 50);
  }
}

TEST(ActivityTest, RestartedOrSilentBrick_HasNoRates) {
  Reading after = reading_after_writes(3, 5);
  after.status.held->bricks["0"].pid = 8;
  after.status.held->bricks.erase("1");
  const Json activity = activity_between(reading_after_writes(2, 10), after, 1);
  ASSERT_EQ(activity.at("bricks").size(), 3U);
  for (const Json& brick : activity.at("bricks")) EXPECT_FALSE(brick.contains("ops_per_s")) << brick;
}

TEST(ActivityTest, Text_OfAHundredBricks_FitsAndShowsTheSilentOne) {
  Reading after = reading_after_writes(100, 2);
  after.status.held->bricks.erase("99");
  const std::string text = activity_text(activity_between(reading_after_writes(100, 1), after, 1), 21);
  EXPECT_EQ(std::ranges::count(text, '\n'), 21) << text;
  for (const char* part : {"n:/b99", "and 88 more", "write"}) EXPECT_NE(text.find(part), std::string::npos) << text;
}

}  // namespace
}  // namespace voldfs::ctl
