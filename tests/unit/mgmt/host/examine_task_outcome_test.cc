#include "mgmt/host/examine_task_outcome.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace voldfs::mgmt {
namespace {

// A volume whose one brick has completed a forced rebalance.
class ExamineTaskOutcome : public testing::Test {
 protected:
  ExamineTaskOutcome() {
    map_.name = "vol", map_.started = true;
    map_.bricks.emplace_back().id = Id::random();
    map_.task = dht::Task{Id::random(), dht::TaskKind::kRebalance};
    map_.task->force = true;
    mover_ = {{"task", map_.task->id.uuid()}, {"state", "completed"}};
  }

  std::string said(TaskNotes notes = {}) const {
    const Json bricks = {{map_.bricks[0].id.uuid(), {{"online", true}, {"mover", mover_}}}};
    return examine_task_outcome(map_, notes, bricks).dump();
  }

  dht::VolumeMap map_;
  Json mover_;
};

TEST_F(ExamineTaskOutcome, FailedFiles_AreNamed_FromTheCompletionUntilTheTaskIsEnded) {
  EXPECT_EQ(said(), "[]");
  mover_.update({{"failures", 2}, {"waiting", Json::array({{{"path", "/a"}, {"reason", "It cannot be moved."}}})}});
  EXPECT_THAT(said(), testing::ContainsRegex("0 skipped, 2 failed.*/a: It cannot be moved"));
  map_.task->kind = dht::TaskKind::kRemoveBrick;
  EXPECT_THAT(said(), testing::HasSubstr("commit the removal"));
  mover_["state"] = "in progress";
  EXPECT_EQ(said(), "[]");
  map_.task->running = false;
  EXPECT_EQ(said({.completed = true}), "[]");
}

TEST_F(ExamineTaskOutcome, StoppedTask_IsToBeStartedInTheSameWay) {
  map_.task->running = false;
  EXPECT_THAT(said(), testing::HasSubstr("To spread them evenly: voldctl volume rebalance vol start force."));
  map_.task->kind = dht::TaskKind::kFixLayout;
  EXPECT_THAT(said(), testing::HasSubstr("To finish it: voldctl volume rebalance vol fix-layout start"));
  map_.started = false;
  EXPECT_EQ(said(), "[]");
}

}  // namespace
}  // namespace voldfs::mgmt
