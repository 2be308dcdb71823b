#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "mgmt/member/backup.h"
#include "tests/unit/mgmt/state/cluster_state_fixture.h"
#include "tests/unit/mgmt/state/untyped_command.h"

namespace voldfs::mgmt {
namespace {

using dht::BrickState;

// Two peers, and the started volume "vol" with the bricks node0:/a, node1:/b and node0:/c, in layout 2.
class TaskCommandsTest : public ClusterStateTest {
 protected:
  TaskCommandsTest() {
    for (const Json& each : {init(), command("peer-add", {{"peer", peer(1)}}), create("vol", 0, "/a", 9)})
      expect_ok(state_.apply(each));
    give("start");
    give("add-brick", {{"bricks", {place(1, "/b"), place(0, "/c")}}});
    for (size_t i = 0; i < 3; ++i) expect_ok(state_.apply(made(i)));
  }

  const Volume& volume() const { return *state_.volume("vol"); }
  const dht::VolumeMap& map() const { return volume().map; }
  std::string id(size_t index) const { return map().bricks.at(index).id.uuid(); }
  Json leaving(const std::vector<size_t>& indices) const {
    Json fields = {{"leaving", Json::array()}};
    for (const size_t index : indices) fields["leaving"].push_back(id(index));
    return fields;
  }
  Json completed(Json fields = Json::object()) const {
    fields["completed"] = map().task->id.uuid();
    return fields;
  }
  Json place(unsigned node, const std::string& path) {
    return {{"id", id_of(70'000 + ++last_).uuid()}, {"peer", id_of(1'000'000 + node).uuid()}, {"path", path}};
  }
  Json with_brick(Json fields, const Json& brick) {
    fields["bricks"] = Json::array({brick});
    return fields;
  }
  Json stand_in(size_t index, unsigned node, const std::string& path) {
    Json brick = place(node, path);
    brick.update({{"id", id(index)}, {"generation", map().bricks[index].generation}});
    return with_brick(leaving({index}), brick);
  }
  Json made(size_t index) {
    return command(
        "brick-ready",
        {{"volume_id", id_of(9).uuid()}, {"brick", id(index)}, {"generation", map().bricks[index].generation}});
  }
  Json entry(const std::string& op, Json fields) {
    fields.update({{"volume", "vol"},
                   {"volume_id", id_of(9).uuid()},
                   {"voters", {100, 101}},
                   {"task", id_of(80'000 + ++last_).uuid()}});
    return command("volume-" + op, std::move(fields));
  }
  // Also checks that a node which starts from a snapshot comes to the same state. Returns the event.
  Json give(const std::string& op, Json fields = Json::object()) {
    const Json given = entry(op, std::move(fields));
    const ClusterState before = state_;
    ClusterState other = ClusterState::restore(state_.snapshot()).value();
    const Json result = propose(given);
    expect_ok(result);
    other.apply(given);
    EXPECT_EQ(other, state_);
    return event_of(before, given);
  }
  void refuse(const std::string& op, Json fields, const std::string& word) {
    const std::string before = state_.public_text();
    expect_refused(propose(entry(op, std::move(fields))), word);
    EXPECT_EQ(state_.public_text(), before);
  }
  void remove(size_t index) {
    give("remove-brick-start", leaving({index}));
    give("remove-brick-commit", completed(leaving({index})));
  }
  std::vector<uint16_t> targets() const {
    std::vector<uint16_t> ordinals;
    for (const dht::Target& target : map().newest_layout().targets()) ordinals.push_back(target.ordinal);
    return ordinals;
  }
  // Restores `backup` beside the present state, and with the bricks' map alone.
  void expect_restored_as_it_is(const ClusterState& backup) const {
    for (const ClusterState& known : {state_, ClusterState()}) {
      ClusterState restored = backup;
      const auto kept = keep_growth(restored, map(), known);
      ASSERT_TRUE(kept) << kept.error();
      EXPECT_EQ(restored.volume("vol")->map.to_json(), map().to_json());
      EXPECT_EQ(restored.volume("vol")->owners, volume().owners);
    }
  }
};

using Ordinals = std::vector<uint16_t>;

TEST_F(TaskCommandsTest, Rebalance_StartAndStop_ChangeOnlyTheTask) {
  refuse("rebalance-stop", Json::object(), "No rebalance");
  const uint64_t version = map().version;
  const Json event = give("rebalance-start", {{"force", true}});
  EXPECT_EQ(event.at("type"), "volume.task-started");
  EXPECT_EQ(event.at("data").at("task"), map().task->id.uuid());
  EXPECT_EQ(map().task, (dht::Task{map().task->id, dht::TaskKind::kRebalance, 1, true, true}));
  EXPECT_EQ(map().version, version + 1);
  EXPECT_EQ(give("rebalance-stop").at("type"), "volume.task-stopped");
  EXPECT_FALSE(map().task->running);
  EXPECT_FALSE(volume().task_notes.completed);
  EXPECT_EQ(map().task->base_epoch, 1U);
  EXPECT_EQ(map().layouts.size(), 2U);
}

TEST_F(TaskCommandsTest, RunningTask_RefusesOtherChanges_UntilItIsComplete) {
  give("rebalance-start");
  const Json stale = {{"completed", id_of(1).uuid()}};
  refuse("rebalance-start", stale, "in progress");
  refuse("remove-brick-start", leaving({1}), "in progress");
  refuse("remove-brick-force", stand_in(1, 0, "/s"), "in progress");
  refuse("replace-brick-start", with_brick(leaving({1}), place(1, "/d")), "in progress");
  refuse("add-brick", with_brick(stale, place(1, "/d")), "in progress");
  refuse("set-weight", {{"weights", {{id(0), 5}}}}, "in progress");
  give("add-brick", with_brick(completed(), place(1, "/d")));
  EXPECT_FALSE(map().task->running);
  EXPECT_TRUE(volume().task_notes.completed);
  EXPECT_EQ(map().task->base_epoch, 2U);
  give("rebalance-start");
  EXPECT_EQ(map().task->base_epoch, 2U);
  EXPECT_FALSE(volume().task_notes.completed);
  give("rebalance-start", completed());
  EXPECT_EQ(map().task->base_epoch, 3U);
}

TEST_F(TaskCommandsTest, FixLayout_Completed_DoesNotCountAsARebalance) {
  give("rebalance-start", {{"fix_layout", true}});
  EXPECT_EQ(map().task->kind, dht::TaskKind::kFixLayout);
  give("rebalance-start", completed());
  EXPECT_EQ(map().task->base_epoch, 1U);
}

TEST_F(TaskCommandsTest, StoppedVolume_BeginsNoTask_ButEndsOne) {
  give("remove-brick-start", leaving({1}));
  give("stop");
  refuse("remove-brick-commit", completed(leaving({1})), "not started");
  give("remove-brick-stop", leaving({1}));
  refuse("rebalance-start", Json::object(), "not started");
  refuse("remove-brick-start", leaving({1}), "not started");
  refuse("replace-brick-force", stand_in(1, 0, "/s"), "not started");
}

TEST_F(TaskCommandsTest, Removal_BadInput_ChangesNothing) {
  refuse("remove-brick-start", leaving({}), "No brick");
  refuse("remove-brick-start", leaving({0, 1, 2}), "last brick");
  refuse("remove-brick-start", leaving({1, 1}), "specified twice");
  refuse("remove-brick-start", {{"leaving", {"nonsense"}}}, "no such brick");
  refuse("remove-brick-stop", leaving({1}), "not started");
  give("set-weight", {{"weights", {{id(2), 0}}}});
  refuse("remove-brick-start", leaving({0, 1}), "above 0");
  give("remove-brick-start", leaving({1, 2}));
  refuse("remove-brick-commit", leaving({1, 2}), "not complete");
  refuse("remove-brick-commit", completed(leaving({1})), "node1:/b node0:/c");
  refuse("remove-brick-stop", leaving({0, 1, 2}), "Specify exactly");
  refuse("rebalance-stop", Json::object(), "are being removed");
  refuse("add-brick", with_brick(completed(), place(1, "/d")), "are being removed");
}

TEST_F(TaskCommandsTest, Removal_OfTheRootsHome_Stopped_AddsTwoLayouts) {
  EXPECT_EQ(give("remove-brick-start", leaving({0})).at("data").at("leaving"), Json::array({"node0:/a"}));
  EXPECT_EQ(map().bricks[0].state, BrickState::kLeaving);
  EXPECT_EQ(map().root_home, 2);
  EXPECT_EQ(targets(), (Ordinals{2, 3}));
  give("remove-brick-stop", leaving({0}));
  EXPECT_EQ(map().bricks[0].state, BrickState::kActive);
  EXPECT_EQ(targets(), (Ordinals{1, 2, 3}));
  EXPECT_EQ(map().layouts.size(), 4U);
  EXPECT_FALSE(map().task->running);
  EXPECT_EQ(map().task->base_epoch, 1U);
}

TEST_F(TaskCommandsTest, Removal_Committed_FreesPathPortAndPeer) {
  const Json detach = {{"peer", id_of(1'000'001).uuid()}};
  const uint16_t port = map().bricks[2].port;
  expect_refused(state_.apply(command("peer-remove", detach)), "has a brick");
  give("remove-brick-start", leaving({1, 2}));
  EXPECT_EQ(give("remove-brick-commit", completed(leaving({2, 1}))).at("type"), "volume.bricks-removed");
  EXPECT_EQ(map().bricks[1].state, BrickState::kGone);
  EXPECT_EQ(map().task->base_epoch, 3U);
  EXPECT_EQ(volume().owners.size(), 1U);
  expect_ok(state_.apply(command("peer-remove", detach)));
  expect_refused(state_.apply(made(2)), "no such brick");
  refuse("set-weight", {{"weights", {{id(2), 5}}}}, "no such brick");
  refuse("remove-brick-start", leaving({2}), "no such brick");
  give("add-brick", with_brick(Json::object(), place(0, "/c")));
  EXPECT_EQ(map().bricks[3].port, port);
  EXPECT_EQ(targets(), (Ordinals{1, 4}));
  expect_ok(propose(command("peer-set-address", {{"peer", id_of(1'000'000).uuid()}, {"api_port", 1234}})));
}

TEST_F(TaskCommandsTest, Replacement_MovesOnlyTheOldBricksNames_AlsoInLaterLayouts) {
  give("set-weight", {{"weights", {{id(1), 55}}}});
  const dht::Layout before = map().newest_layout();
  for (const size_t old : {1U, 3U}) {
    give("replace-brick-start", with_brick(leaving({old}), place(1, "/new" + std::to_string(old))));
    give("remove-brick-commit", completed(leaving({old})));
  }
  remove(2);
  give("add-brick", with_brick(Json::object(), place(0, "/d")));
  EXPECT_EQ(targets(), (Ordinals{1, 5, 6}));
  EXPECT_EQ(map().newest_layout().targets()[1].brick, map().bricks[1].id);
  for (int i = 0; i < 200; ++i) {
    const uint16_t was = before.place(kRootId, std::to_string(i));
    EXPECT_EQ(map().layout(5)->place(kRootId, std::to_string(i)), was == 2 ? 5 : was);
  }
}

TEST_F(TaskCommandsTest, Replacement_Stopped_GivesEachBrickItsOwnId) {
  give("replace-brick-start", with_brick(leaving({1}), place(1, "/new")));
  give("remove-brick-stop", leaving({1}));
  EXPECT_EQ(targets(), (Ordinals{1, 2, 3, 4}));
  for (const dht::Target& target : map().newest_layout().targets())
    EXPECT_EQ(target.brick, map().brick(target.ordinal)->id);
}

TEST_F(TaskCommandsTest, Replacement_OfTheOnlyBrick_NamesTheNewHomeOnceItIsMade) {
  remove(1);
  remove(2);
  give("replace-brick-start", with_brick(leaving({0}), place(1, "/new")));
  EXPECT_EQ(map().root_home, 1);
  refuse("remove-brick-commit", completed(leaving({0})), "not complete");
  const uint64_t version = map().version;
  expect_ok(state_.apply(made(3)));
  EXPECT_EQ(map().root_home, 4);
  EXPECT_EQ(map().version, version + 1);
  give("remove-brick-commit", completed(leaving({0})));
}

TEST_F(TaskCommandsTest, StandIn_KeepsIdAndLayouts_AndIsStillToBeMade) {
  const Json late = made(1), again = stand_in(1, 0, "/other");
  const Id brick = map().bricks[1].id;
  refuse("replace-brick-force", stand_in(1, 0, "/a"), "already part");
  EXPECT_EQ(give("replace-brick-force", stand_in(1, 0, "/new")).at("data").at("lost"), Json::array({"node1:/b"}));
  EXPECT_EQ(name_of(*map().brick(brick)), "node0:/new");
  EXPECT_EQ(map().bricks[1].generation, 1U);
  EXPECT_EQ(volume().owners.at(brick), id_of(1'000'000));
  EXPECT_EQ(map().layouts.size(), 2U);
  EXPECT_FALSE(map().task);
  expect_refused(state_.apply(late), "no such brick");
  EXPECT_FALSE(volume().ready.contains(brick));
  refuse("replace-brick-force", again, "replaced in the meantime");

  give("rebalance-start");
  const Id task = map().task->id;
  give("replace-brick-force", stand_in(1, 0, "/new"));  // a new disk at the same place
  EXPECT_NE(map().task->id, task) << "the movers look at everything again";
  EXPECT_TRUE(map().task->running);
}

TEST_F(TaskCommandsTest, ForcedRemoval_OfTheRootsHome_MakesTheStandInItsHomeFirst) {
  give("remove-brick-force", stand_in(0, 1, "/b.stand-in"));
  EXPECT_EQ(targets(), (Ordinals{2, 3}));
  EXPECT_TRUE(volume().task_notes.auto_commit);
  EXPECT_EQ(map().root_home, 1);
  expect_ok(state_.apply(made(0)));
  EXPECT_EQ(map().root_home, 2);
}

TEST_F(TaskCommandsTest, ForcedRemoval_OfALeavingBrick_ContinuesThatRemoval) {
  give("remove-brick-start", leaving({1, 2}));
  const Json stale = completed(leaving({1, 2}));
  refuse("remove-brick-force", stand_in(0, 1, "/s"), "are being removed");
  give("remove-brick-force", stand_in(1, 0, "/s"));
  EXPECT_EQ(map().layouts.size(), 3U);
  EXPECT_FALSE(volume().task_notes.auto_commit);
  refuse("remove-brick-commit", stale, "not complete");
}

TEST_F(TaskCommandsTest, OlderBackup_GetsTheTaskAndTheBricksAsTheyAre) {
  std::vector<ClusterState> backups = {state_};
  const auto check = [&] {
    for (const ClusterState& backup : backups) expect_restored_as_it_is(backup);
    backups.push_back(state_);
  };
  give("replace-brick-force", stand_in(2, 1, "/moved"));
  check();
  give("rebalance-start");
  check();
  give("rebalance-stop");
  check();
  give("remove-brick-start", leaving({0}));
  check();
  const dht::VolumeMap of_the_removed_brick = map();
  give("remove-brick-commit", completed(leaving({0})));
  check();
  give("add-brick", with_brick(Json::object(), place(0, "/a")));
  check();
  ASSERT_TRUE(keep_growth(backups[5], of_the_removed_brick, state_));
  EXPECT_EQ(backups[5].volume("vol")->map.bricks[0].state, BrickState::kGone);
}

TEST_F(TaskCommandsTest, RestoredTask_KeepsOlderNodesOut_AndNeedsNoPeerOfAGoneBrick) {
  remove(1);
  const Json returning = {{"volume", "vol"},
                          {"map", map().to_json()},
                          {"secret", volume().secret},
                          {"created", 1},
                          {"incarnation", id_of(77).uuid()}};
  ClusterState returned, replaced;
  expect_ok(returned.apply(init()));
  expect_ok(returned.apply(command("volume-return", returning)));
  EXPECT_EQ(returned.volume("vol")->map.task, map().task);
  EXPECT_EQ(returned.commands_format, kFormatOfGrowth);
  expect_ok(replaced.apply(command("cluster-replace", {{"state", state_.to_json()}})));
  EXPECT_EQ(replaced.commands_format, kFormatOfGrowth);
}

TEST_F(ClusterStateTest, Throttle_IsAnOptionOnlyInTheNewerFormOfTheCommand) {
  for (const Json& each : {init(), create("vol", 0, "/a", 9)}) expect_ok(state_.apply(each));
  Json set = {{"volume", "vol"}, {"options", {{"cluster.rebal-throttle", "lazy"}}}};
  const Json reset = {{"volume", "vol"}, {"keys", {"cluster.rebal-throttle"}}};
  expect_refused(state_.apply(command("volume-set", set)), "no option");
  expect_refused(state_.apply(command("volume-reset", reset)), "no option");
  set["voters"] = Json::array();
  expect_refused(state_.apply(command("volume-set", set)), "joined the cluster in the meantime");
  EXPECT_EQ(state_.commands_format, 0U);
  set["voters"].push_back(100);
  expect_ok(state_.apply(command("volume-set", set)));
  EXPECT_EQ(state_.volume("vol")->map.options.at("cluster.rebal-throttle"), "lazy");
  EXPECT_EQ(state_.commands_format, kFormatOfGrowth);
}

}  // namespace
}  // namespace voldfs::mgmt
