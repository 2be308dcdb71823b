#include "mgmt/host/task_status.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "mgmt/api/cluster_metrics.h"

namespace voldfs::mgmt {
namespace {

// The bricks n:/1, n:/2 and n:/3. The second is leaving, and the third is gone.
class TaskStatusTest : public testing::Test {
 protected:
  TaskStatusTest() {
    for (const auto state : {dht::BrickState::kActive, dht::BrickState::kLeaving, dht::BrickState::kGone}) {
      dht::BrickEntry& brick = map_.bricks.emplace_back();
      brick.id = Id::random();
      brick.node = "n";
      brick.path = "/" + std::to_string(map_.bricks.size());
      brick.state = state;
    }
    map_.task = dht::Task{Id::random(), dht::TaskKind::kRemoveBrick};
    for (size_t i = 0; i < 2; ++i)
      live(i) = {{"online", true}, {"mover", {{"task", map_.task->id.uuid()}, {"state", "completed"}, {"files", 3}}}};
  }
  Json& live(size_t index) { return bricks_[map_.bricks[index].id.uuid()]; }
  TaskStatus status(TaskNotes notes = {}) const { return TaskStatus::of(map_, notes, bricks_); }
  void expect_left(const std::string& text) const {
    EXPECT_EQ(status().state(), TaskState::kInProgress);
    EXPECT_THAT(status().what_is_left(), testing::HasSubstr(text));
  }

  dht::VolumeMap map_;
  Json bricks_;
};

TEST_F(TaskStatusTest, Complete_NeedsEveryBrickUpCleanAndDoneWithThisTask) {
  EXPECT_TRUE(status().is_complete());
  EXPECT_EQ(status().to_json().at("files"), 6);
  EXPECT_EQ(status().to_json().at("bricks").size(), 2U);
  live(0)["unclean"] = true;
  expect_left("n:/1 is still running the name check (scrub)");
  live(0)["unclean"] = false;
  live(0)["mover"]["task"] = Id::random().uuid();
  expect_left("n:/1 has not started");
  live(0).erase("mover");
  expect_left("n:/1 has not started");
  live(0) = nullptr;
  expect_left("n:/1 is offline or does not respond");
}

TEST_F(TaskStatusTest, WhatIsLeft_NamesTheFiles_WithoutControlCharacters) {
  const Json waiting = {{"path", "/a\x1b[2J\n\xc2\x9b\xc3\xa4"}, {"reason", "It is mapped."}};
  live(1)["mover"].update(
      {{"state", "in progress"}, {"layouts_done", true}, {"seconds_left", 9}, {"waiting", Json::array({waiting})}});
  expect_left("/a\\x1b[2J\\x0a\\xc2\\x9b\xc3\xa4: It is mapped.");
  EXPECT_EQ(status().seconds_left(), 9U);
  live(0)["online"] = false;
  EXPECT_EQ(status().seconds_left(), std::nullopt);
}

TEST_F(TaskStatusTest, MalformedReport_CountsAsNotDone) {
  for (const Json& bad : {Json(-1), Json("x"), Json(1e300), Json::array({1, "a"}), Json()}) {
    for (const char* key : {"state", "bytes", "seconds_left", "waiting", "layouts_done"}) live(0)["mover"][key] = bad;
    EXPECT_FALSE(status().is_complete());
    EXPECT_EQ(status().to_json().at("bytes"), 0);
  }
  live(0)["mover"] = 7;
  expect_left("has not started");
}

TEST_F(TaskStatusTest, EndedTask_IsAsManagementKnowsIt) {
  map_.task->running = false;
  live(0).erase("mover");
  EXPECT_EQ(status().state(), TaskState::kStopped);
  EXPECT_EQ(status().movers[0].state, TaskState::kStopped);
  EXPECT_EQ(status({.completed = true}).state(), TaskState::kCompleted);
  EXPECT_EQ(status({.completed = true}).movers[0].state, TaskState::kCompleted);
}

TEST_F(TaskStatusTest, Metrics_AreOfTheBricksThatAnswer) {
  ClusterState state;
  EXPECT_EQ(task_metrics(state, bricks_), "");
  auto volume = std::make_shared<Volume>();
  volume->map = map_;
  state.volumes["vol"] = volume;
  live(0) = nullptr;
  const std::string text = task_metrics(state, bricks_);
  const std::string labels = "{brick=\"" + map_.bricks[1].id.uuid() + "\",volume=\"" + map_.volume.uuid() + "\"}";
  EXPECT_THAT(text, testing::HasSubstr("\nvoldfs_mgmt_task_moved_files" + labels + " 3\n"));
  EXPECT_THAT(text, testing::HasSubstr("\nvoldfs_mgmt_task_leaving" + labels + " 1\n"));
  EXPECT_THAT(text, testing::Not(testing::HasSubstr(map_.bricks[0].id.uuid())));
}

}  // namespace
}  // namespace voldfs::mgmt
