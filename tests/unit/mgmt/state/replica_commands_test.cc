#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "mgmt/api/kept_port.h"
#include "mgmt/member/backup.h"
#include "mgmt/state/interim_replica.h"
#include "tests/unit/mgmt/state/cluster_state_fixture.h"
#include "tests/unit/mgmt/state/untyped_command.h"

namespace voldfs::mgmt {
namespace {

// Four peers. In these tests, "1/a" is the directory /a on node1.
class ReplicaCommandsTest : public ClusterStateTest {
 protected:
  ReplicaCommandsTest() {
    expect_ok(state_.apply(init()));
    for (unsigned n = 1; n < 4; ++n) expect_ok(state_.apply(command("peer-add", {{"peer", peer(n)}})));
  }

  const Volume& volume() const { return *state_.volume("vol"); }
  static std::string short_name(const BrickInstance& each) { return each.node.substr(4) + each.path; }
  // Marks founders with *, witnesses with ? and leaving replicas with -.
  std::string sets() const {
    std::string text;
    for (const dht::BrickEntry& brick : volume().map.bricks) {
      text += "[";
      for (const BrickInstance& each : instances_of(brick)) {
        if (text.back() != '[') text += " ";
        text += short_name(each) + (each.is_founder() ? "*" : "") + (each.is_witness ? "?" : "") +
                (each.is_leaving_set ? "-" : "");
      }
      text += "]";
    }
    return text;
  }
  std::string id(const std::string& name) const {
    for (const BrickInstance& each : instances_of(volume().map)) {
      if (short_name(each) == name) return each.id.uuid();
    }
    ADD_FAILURE() << name << " is not in " << sets();
    return "";
  }
  Json places(const std::vector<std::string>& names) {
    Json list = Json::array();
    for (const std::string& name : names)
      list.push_back({{"id", id_of(70'000 + ++last_).uuid()},
                      {"peer", peer(std::stoul(name)).at("id")},
                      {"path", name.substr(1)}});
    return list;
  }
  // Also checks that a node which starts from a snapshot agrees, and that exactly the instances have owners.
  Json give(const std::string& op, const Json& fields = Json::object()) {
    Json given = command("volume-" + op, {{"volume", "vol"},
                                          {"volume_id", id_of(9).uuid()},
                                          {"voters", state_.voter_numbers()},
                                          {"secret", std::string(64, 'a')},
                                          {"created", 1},
                                          {"task", id_of(80'000).uuid()}});
    if (state_.volume("vol")) given["map_version"] = volume().map.version;
    given.update(fields);
    ClusterState other = ClusterState::restore(state_.snapshot()).value();
    Json result = propose(given);
    event_ = event_of(other, given);
    other.apply(given);
    EXPECT_EQ(other, state_);
    for (const auto& [name, each] : state_.volumes) EXPECT_EQ(each->owners.size(), instances_of(each->map).size());
    return result;
  }
  Json report_made(const Id& instance, bool as_replica) {
    return state_.apply(command(
        "brick-ready", {{"volume_id", id_of(9).uuid()}, {"brick", instance.uuid()}, {"as_replica", as_replica}}));
  }
  void start(int replica, int arbiter, const std::vector<std::string>& names) {
    expect_ok(give(replica == 1 ? "create" : "create-replicated",
                   {{"replica", replica}, {"arbiter", arbiter}, {"bricks", places(names)}}));
    expect_ok(give("start"));
    for (const BrickInstance& each : instances_of(volume().map)) expect_ok(report_made(each.id, each.is_replica));
  }
  Json replace(const std::string& old, const std::string& successor, bool dead) {
    return give("replace-replica", {{"old", id(old)}, {"bricks", places({successor})}, {"dead", dead}});
  }
  Json remove(int replica, const std::vector<std::string>& names) {
    Json leaving = Json::array();
    for (const std::string& name : names) leaving.push_back(id(name));
    return give("remove-replicas", {{"replica", replica}, {"leaving", leaving}});
  }
  void drop(size_t set) { expect_ok(give("drop-replicas", {{"brick", volume().map.bricks.at(set).id.uuid()}})); }
  Json detach(unsigned node) { return state_.apply(command("peer-remove", {{"peer", peer(node).at("id")}})); }
  // What a restore of `backup` gives, when the bricks have the present map.
  VolumePtr restored(ClusterState backup, const ClusterState& known) const {
    EXPECT_TRUE(keep_growth(backup, volume().map, known));
    keep_instance_states(backup, known);
    return backup.volume("vol");
  }

  Json event_;
};

TEST_F(ReplicaCommandsTest, Create_SpreadsPrimaries_AndAddBrickGoesOn) {
  start(3, 0, {"0/a", "1/a", "2/a", "0/b", "1/b", "2/b"});
  expect_refused(give("add-brick", {{"bricks", places({"0/c"})}}), "multiple of 3");
  expect_refused(give("add-brick", {{"bricks", places({"0/c", "1/c", "2/a"})}}), "already part");
  expect_refused(give("add-brick", {{"replica", 1}, {"bricks", places({"0/c", "1/c", "2/c"})}}),
                 "changed to replica 3 in the meantime");
  expect_ok(give("add-brick", {{"bricks", places({"0/c", "1/c", "2/c"})}}));
  EXPECT_EQ(sets(), "[0/a* 1/a 2/a][1/b* 0/b 2/b][2/c* 0/c 1/c]");
  EXPECT_EQ(volume().map.newest_layout().targets().size(), 3U);
}

TEST_F(ReplicaCommandsTest, Create_BeginsWithTheFiles_AndWeighsTheSmallestDataReplica) {
  Json bricks = places({"0/a", "1/a", "2/a"});
  bricks[1].update({{"founder", true}, {"weight", 7}});
  bricks[2]["weight"] = 0;
  for (const Json& count : {Json(0), Json(4), Json(-3), Json(1)})
    expect_refused(give("create-replicated", {{"replica", count}, {"arbiter", 1}, {"bricks", bricks}}), "`replica 3`");
  expect_ok(give("create-replicated", {{"replica", 2}, {"arbiter", 1}, {"bricks", bricks}}));
  EXPECT_EQ(sets(), "[0/a 1/a* 2/a?]");
  EXPECT_EQ(volume().map.bricks[0].weight, 7U);
}

TEST_F(ReplicaCommandsTest, OlderNodes_AreLockedOutOnlyByReplicas) {
  expect_ok(give("create", {{"replica", 2}, {"bricks", places({"0/a", "1/a"})}}));  // as an older node reads it
  EXPECT_EQ(sets(), "[0/a][1/a]");
  EXPECT_EQ(state_.commands_format, 0U);
  const Json bricks = places({"2/a", "3/a"});
  expect_refused(give("add-replicas", {{"replica", 2}, {"bricks", bricks}, {"voters", {100}}}),
                 "joined the cluster in the meantime");
  expect_ok(give("add-replicas", {{"replica", 2}, {"bricks", bricks}}));
  expect_refused(state_.apply(command("peer-add", {{"peer", peer(4)}, {"commands_format", kFormatOfAccess}})), "older");
}

TEST_F(ReplicaCommandsTest, PlainBricks_FoundTheirSetsOnce) {
  start(1, 0, {"0/a", "0/b"});
  expect_refused(give("add-replicas", {{"replica", 3}, {"bricks", places({"1/a", "1/b"})}}), "new bricks must be 4,");
  expect_ok(give("add-replicas", {{"replica", 2}, {"bricks", places({"1/a", "1/b"})}}));
  EXPECT_EQ(volume().converting, volume().ready);
  const Id founder = volume().map.bricks[0].id;
  expect_ok(report_made(founder, false));  // late, and of the plain brick
  EXPECT_TRUE(volume().converting.contains(founder));
  expect_ok(report_made(founder, true));
  expect_ok(report_made(founder, false));
  expect_ok(give("add-replicas", {{"replica", 3}, {"arbiter", 1}, {"bricks", places({"2/a", "2/b"})}}));
  EXPECT_FALSE(volume().converting.contains(founder));
  EXPECT_EQ(sets(), "[0/a* 1/a 2/a?][1/b 0/b* 2/b?]");
  expect_refused(give("add-replicas", {{"replica", 3}, {"bricks", places({"3/a", "3/b"})}}), "cannot grow");
}

TEST_F(ReplicaCommandsTest, RunningTask_HoldsUpAllButAReplacement) {
  start(2, 0, {"0/a", "1/a"});
  expect_ok(give("rebalance-start"));
  expect_refused(give("add-replicas", {{"replica", 3}, {"bricks", places({"2/a"})}}), "in progress");
  expect_refused(remove(1, {"0/a"}), "in progress");
  expect_ok(replace("0/a", "2/a", true));
}

TEST_F(ReplicaCommandsTest, DeadReplica_GoesAtOnce_AndItsSuccessorFoundsNothing) {
  start(3, 1, {"0/a", "1/a", "2/a"});
  expect_ok(give("set-replica-offline", {{"old", id("0/a")}, {"offline", true}}));
  EXPECT_FALSE(volume().should_run(instances_of(volume().map)[0]));
  expect_ok(replace("0/a", "0/a", true));
  EXPECT_TRUE(volume().offline.empty());
  expect_refused(detach(2), "replace-brick");
  expect_ok(replace("2/a", "3/a", true));
  EXPECT_EQ(event_.at("data").at("lost"), Json::array({"node2:/a"}));
  EXPECT_EQ(sets(), "[0/a 1/a 3/a?]");
  expect_ok(detach(2));
}

// The port of 1/a has two free ones below it.
class KeptPortTest : public ReplicaCommandsTest {
 protected:
  static constexpr uint16_t kPort = kBrickPortFirst + 2;

  KeptPortTest() {
    start(2, 0, {"0/a", "1/a"});
    expect_ok(state_.apply(replacement({kPort - 1})));
    EXPECT_EQ(replica().port, kPort);
  }

  BrickInstance replica() const { return instances_of(volume().map).at(1); }
  Json replacement(const std::vector<int>& busy = {}) {
    Json given = command("volume-replace-replica", {{"volume", "vol"},
                                                    {"volume_id", id_of(9).uuid()},
                                                    {"voters", state_.voter_numbers()},
                                                    {"map_version", volume().map.version},
                                                    {"old", id("1/a")},
                                                    {"bricks", places({"1/a"})},
                                                    {"dead", true}});
    given["busy"][peer(1).at("id").get<std::string>()] = busy;
    return given;
  }
  std::vector<Json> keeping_port(const Json& planned, uint16_t port) const {
    return entries_keeping_port(state_, decode<ReplaceReplica>(planned), planned.at("id"), port);
  }
};

TEST_F(KeptPortTest, Reset_KeepsThePortAndTheFormat_AndMakesOneEvent) {
  const Json planned = replacement();
  const std::vector<Json> entries = keeping_port(planned, kPort);
  ASSERT_EQ(entries.size(), 2U);
  expect_ok(give("replace-replica", entries.front()));
  EXPECT_TRUE(is_interim(volume(), replica().id));
  EXPECT_EQ(port_kept_by(replica().id), kPort);
  EXPECT_TRUE(event_.is_null());
  expect_ok(give("replace-replica", entries.back()));
  EXPECT_FALSE(is_interim(volume(), replica().id));
  EXPECT_EQ(replica().port, kPort);
  EXPECT_EQ(event_.at("data").at("command"), planned.at("id"));
  EXPECT_EQ(state_.commands_format, kFormatOfReplicas);
}

TEST_F(KeptPortTest, Reset_OvertakenBetweenItsEntries_IsRefused) {
  const std::vector<Json> overtaken = keeping_port(replacement(), kPort);
  expect_ok(state_.apply(overtaken.front()));
  for (const Json& entry : keeping_port(replacement({kPort - 1}), kPort)) expect_ok(state_.apply(entry));
  expect_refused(state_.apply(overtaken.back()), "modified in the meantime");
  EXPECT_EQ(replica().port, kPort);
}

TEST_F(KeptPortTest, Port_BusyOrOutOfRange_IsGivenUp) {
  const Json planned = replacement({kPort});
  EXPECT_EQ(keeping_port(planned, kPort), std::vector<Json>(1, planned));
  EXPECT_EQ(keeping_port(planned, kBrickPortFirst - 1), std::vector<Json>(1, planned));
}

TEST_F(ReplicaCommandsTest, LiveReplica_StaysUntilItIsDropped) {
  start(3, 0, {"0/a", "1/a", "2/a"});
  expect_refused(replace("0/a", "0/a", false), "already part");
  expect_ok(replace("0/a", "3/a", false));
  EXPECT_EQ(sets(), "[3/a 1/a 2/a 0/a*-]");
  expect_refused(replace("0/a", "3/b", false), "already being removed");
  expect_refused(remove(2, {"1/a"}), "still being removed");
  expect_refused(give("drop-replicas", {{"brick", id("0/a")}, {"map_version", volume().map.version - 1}}),
                 "in the meantime");
  drop(0);
  EXPECT_EQ(sets(), "[3/a 1/a 2/a]");
}

TEST_F(ReplicaCommandsTest, LastReplica_BecomesThePlainBrick_AlsoAfterARestore) {
  start(1, 0, {"0/a"});
  ClusterState plain = state_;
  expect_ok(give("add-replicas", {{"replica", 3}, {"arbiter", 1}, {"bricks", places({"1/a", "2/a"})}}));
  ClusterState replicated = plain;
  ASSERT_TRUE(keep_growth(replicated, volume().map, state_));
  keep_instance_states(replicated, state_);
  EXPECT_EQ(replicated.to_json().at("volumes"), state_.to_json().at("volumes"));
  expect_refused(remove(1, {"0/a", "1/a"}), "including its arbiter");
  expect_refused(remove(1, {"2/a"}), "specify 2 of the bricks of each replica set");
  expect_refused(remove(1, {"2/a", "2/a"}), "twice");
  expect_ok(remove(1, {"0/a", "2/a"}));
  drop(0);
  EXPECT_EQ(sets(), "[1/a]");
  EXPECT_EQ(volume().ready, std::set{volume().map.bricks[0].id});
  EXPECT_FALSE(Json::parse(volume().map.to_json()).contains("requires"));
  for (ClusterState* backup : {&plain, &replicated}) {
    ASSERT_TRUE(keep_growth(*backup, volume().map, ClusterState()));
    EXPECT_EQ(backup->to_json().at("volumes"), state_.to_json().at("volumes"));
  }
}

TEST_F(ReplicaCommandsTest, Restore_OfAnEarlyBackup_FoundsNoSetAgain) {
  expect_ok(give("create-replicated", {{"replica", 2}, {"bricks", places({"0/a", "1/a"})}}));
  const ClusterState early = state_;
  EXPECT_TRUE(restored(early, state_)->ready.empty());
  EXPECT_EQ(restored(early, ClusterState())->ready, std::set{volume().map.bricks[0].id});
  for (const BrickInstance& each : instances_of(volume().map)) expect_ok(report_made(each.id, true));
  EXPECT_EQ(restored(early, state_)->ready, volume().ready);
}

TEST_F(ReplicaCommandsTest, Restore_KeepsAFounderConverting_UntilItIsKnownToBeAReplica) {
  start(1, 0, {"0/a"});
  const ClusterState plain = state_;
  expect_ok(give("add-replicas", {{"replica", 2}, {"bricks", places({"1/a"})}}));
  const ClusterState converting = state_;
  const Id founder = volume().map.bricks[0].id;
  for (const ClusterState& known : {state_, plain, ClusterState()})
    EXPECT_EQ(restored(plain, known)->converting, std::set{founder});
  expect_ok(report_made(founder, true));
  EXPECT_TRUE(restored(converting, state_)->converting.empty());
}

TEST_F(ReplicaCommandsTest, Restore_NeitherStopsNorStartsAReplica) {
  start(3, 0, {"0/a", "1/a", "2/a"});
  expect_ok(give("set-replica-offline", {{"old", id("0/a")}, {"offline", true}}));
  const ClusterState backup = state_;
  expect_ok(give("set-replica-offline", {{"old", id("0/a")}, {"offline", false}}));
  expect_ok(give("set-replica-offline", {{"old", id("1/a")}, {"offline", true}}));
  EXPECT_EQ(restored(backup, state_)->offline, volume().offline);
  EXPECT_TRUE(restored(backup, ClusterState())->offline.empty());
}

TEST_F(ReplicaCommandsTest, RemovedSet_FreesItsNodes_AndTheRootMoves) {
  start(2, 0, {"0/a", "1/a", "2/a", "3/a"});
  expect_ok(replace("2/a", "2/b", true));
  const Json leaving = Json::array({id("0/a")});
  expect_ok(give("remove-brick-start", {{"leaving", leaving}}));
  EXPECT_EQ(leaving_names(volume().map), "node0:/a node1:/a");
  expect_ok(give("remove-brick-commit", {{"leaving", leaving}, {"completed", id_of(80'000).uuid()}}));
  EXPECT_EQ(sets(), "[][2/b 3/a]");
  expect_ok(detach(1));
}

TEST_F(ReplicaCommandsTest, NewAddress_AndReturn_ReachEveryReplica) {
  start(2, 0, {"0/a", "1/a"});
  const Json returning = {{"map", volume().map.to_json()}, {"incarnation", id_of(600).uuid()}};
  expect_ok(state_.apply(command("peer-set-address", {{"peer", peer(1).at("id")}, {"address", "127.0.0.9"}})));
  const std::vector<ReplicaEntry> moved = volume().map.bricks[0].replicas;
  EXPECT_EQ(moved[1].host, "127.0.0.9");
  for (const char* op : {"stop", "delete", "return"}) expect_ok(give(op, returning));
  EXPECT_EQ(volume().map.bricks[0].replicas, moved);
  EXPECT_EQ(volume().ready.size(), 2U);
}

}  // namespace
}  // namespace voldfs::mgmt
