#include "tools/ctl/cluster/tasks/task_text.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <CLI/CLI.hpp>

#include "tools/ctl/cluster/status/volume_text.h"
#include "tools/ctl/cluster/tasks/task_verbs.h"
#include "tools/ctl/command_line/literal_arguments.h"

namespace voldfs::ctl {
namespace {

using testing::ContainsRegex;
using testing::HasSubstr;
using testing::Not;

// The brick n:/1 has completed the task, n:/2 is leaving, and n:/3 is gone.
class TaskTextTest : public testing::Test {
 protected:
  TaskTextTest() {
    map_.name = "vol";
    map_.volume = map_.incarnation = Id::random();
    for (const auto state : {dht::BrickState::kActive, dht::BrickState::kLeaving, dht::BrickState::kGone}) {
      const auto ordinal = static_cast<uint16_t>(map_.bricks.size() + 1);
      map_.bricks.push_back(
          {Id::random(), ordinal, "n", "127.0.0.2", ordinal, "", "/" + std::to_string(ordinal), 100, state});
    }
    map_.layouts.emplace_back(1, dht::HashRule::kXxh3Rendezvous1, std::vector<dht::Target>{{1, map_.bricks[0].id, 1}});
    map_.root_home = 1;
    map_.task = dht::Task{Id::random(), dht::TaskKind::kRemoveBrick};
    const Json mover = {{"task", map_.task->id.uuid()}, {"state", "completed"}, {"layouts_done", true}};
    live(0) = live(1) = {{"online", true}, {"mover", mover}};
    live(1)["mover"].update(Json::parse(R"({"state": "in progress", "files": 12, "bytes": 3072, "scanned": 40,
      "failures": 1, "skipped": 2, "run_time_s": 3725, "bytes_left": 1024, "seconds_left": 61, "waiting_count": 3,
      "waiting": [{"path": "/a\u001b[1m", "reason": "It is open."}, {"path": "", "reason": "A brick is down."}]})"));
  }
  Json& live(size_t index) { return bricks_[map_.bricks[index].id.uuid()]; }
  Json volume() const { return {{"started", true}, {"map", Json::parse(map_.to_json())}}; }
  mgmt::TaskStatus status() const { return task_of(volume(), bricks_).value(); }

  dht::VolumeMap map_;
  Json bricks_;
};

TEST_F(TaskTextTest, Status_HasGlustersColumns_AndAllThatWaits) {
  const std::string text = task_status_text(status());
  EXPECT_THAT(text,
              ContainsRegex("Node +Rebalanced-files +size +scanned +failures +skipped +status +run time in h:m:s"));
  EXPECT_THAT(text, ContainsRegex("n:/1 +0 +0Bytes +0 +0 +0 +completed +0:00:00"));
  EXPECT_THAT(text, ContainsRegex("n:/2 +12 +3.0KB +40 +1 +2 +in progress +1:02:05 +1.0KB +0:01:01\n"));
  EXPECT_THAT(text, HasSubstr("to complete : 0:01:01\nWaiting on n:/2:\n  /a\\x1b[1m: It is open.\n"
                              "  A brick is down.\n  and 1 more\n"));
  live(0) = {{"online", false}};
  EXPECT_THAT(task_status_text(status()), ContainsRegex("n:/1( +-){5} +down"));
  map_.task->kind = dht::TaskKind::kFixLayout;
  EXPECT_THAT(task_status_text(status()), HasSubstr("fix-layout in progress"));
}

TEST_F(TaskTextTest, Progress_ReachesItsEndOnlyWithTheTask) {
  EXPECT_EQ(task_progress_text(status()), "[##################......] 75% 12 files, 3.0KB, 0:01:01 left, 3 waiting");
  live(1)["mover"]["bytes_left"] = 0;
  EXPECT_THAT(task_progress_text(status()), HasSubstr(".] 99% "));
  live(1)["mover"]["state"] = "completed";
  EXPECT_THAT(task_progress_text(status()), HasSubstr("#] 100% "));
}

TEST_F(TaskTextTest, GoneBrick_IsNotShown) {
  const std::string info = volume_info_text("vol", volume());
  const std::string text = volume_status_text("vol", volume(), bricks_, false, task_summary_text(status()));
  EXPECT_THAT(info, HasSubstr("Number of Bricks: 2\n"));
  EXPECT_THAT(info, HasSubstr("Brick2: n:/2 (leaving)\n"));
  EXPECT_THAT(text, ContainsRegex("Task +: Remove brick\nID .*\nRemoved bricks:\nn:/2\nStatus +: in progress\n"));
  EXPECT_THAT(info + text + volume_clients_text("vol", volume(), bricks_), Not(HasSubstr("n:/3")));
}

TEST_F(TaskTextTest, FirstTask_WarnsOfEachOlderMountOnce) {
  EXPECT_EQ(lockout_warning(volume(), bricks_), "");
  map_.task.reset();
  EXPECT_FALSE(task_of(volume(), bricks_));
  EXPECT_THAT(lockout_warning(volume(), bricks_), HasSubstr("None of the connected mounts is too old."));
  for (Json& each : bricks_) each["version"] = "99.0.0";
  EXPECT_EQ(lockout_warning(volume(), bricks_), "");
  live(0)["clients"] = live(1)["clients"] = Json::parse(R"([
      {"client": "aaaaaaaaaaaa", "host": "127.0.0.8", "follows_moves": false},
      {"client": "bbbbbbbbbbbb", "host": "127.0.0.9", "follows_moves": true}])");
  EXPECT_THAT(lockout_warning(volume(), bricks_), testing::EndsWith("first:\n  127.0.0.8 (client aaaaaaaa)"));
}

TEST(TaskVerbsTest, WrongWords_AreUsageErrors) {
  const Place place{"/nonexistent", "/nonexistent", "/nonexistent", true, false, std::nullopt};
  const auto is_usage = [&](const char* verb, Arguments words, bool watch) {
    CLI::App app;
    Chosen chosen;
    add_volume_commands(app, chosen, std::make_shared<Place>(place));
    words.insert(words.begin(), {"volume", verb, "vol"});
    if (watch) words.emplace_back("--watch");
    parse_literally(app, words);
    const auto report = chosen.action();
    return report && report->exit_code == kExitUsage;
  };
  for (const Arguments& words : std::vector<Arguments>{{}, {"force"}, {"fix-layout"}, {"stop", "force"}, {"n:/a"}}) {
    EXPECT_TRUE(is_usage("rebalance", words, false));
    EXPECT_TRUE(is_usage("replace-brick", words, false));
  }
  EXPECT_TRUE(is_usage("rebalance", {"start"}, true));
  EXPECT_TRUE(is_usage("remove-brick", {"start"}, false));
  EXPECT_TRUE(is_usage("remove-brick", {"n:/a", "n:/b"}, false));
  EXPECT_TRUE(is_usage("replace-brick", {"n:/a", "n:/b", "force"}, false));
  EXPECT_TRUE(is_usage("replace-brick", {"n:/a", "n:/b", "stop", "force"}, false));
}

}  // namespace
}  // namespace voldfs::ctl
