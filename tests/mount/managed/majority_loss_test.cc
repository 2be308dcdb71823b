#include <algorithm>
#include <csignal>
#include <future>
#include <utility>

#include "mgmt/net/http.h"
#include "tests/lib/mgmt_nodes.h"

// Files of the state are lost on so many nodes at once that no majority of the logs is left. The cluster goes on by
// itself with the newest that any node still knows, or says what to do; bricks notice nothing.
namespace voldfs {
namespace {

using namespace test;

class MajorityLossFault : public MgmtNodes {
 protected:
  void make(size_t n) {
    ASSERT_NO_FATAL_FAILURE(add_nodes(n));
    join_all();
    create_volume("vol");
    run(nodes_[0], {"volume", "start", "vol"});
    ASSERT_TRUE(
        eventually([&] { return std::ranges::all_of(nodes_, [](const Node& node) { return pid(node) != 0; }); }));
    for (const Node& node : nodes_) bricks_.push_back(pid(node));
    ASSERT_NO_FATAL_FAILURE(change("before"));
  }
  static pid_t pid(const Node& node) { return brick_pid(node.brick("vol-brick")); }
  static bool has(const Node& node, const std::string& value) {
    const Output got = ctl(node, {"volume", "get", "vol", "user.x"});
    return got.code == 0 && got.out.find(value) != std::string::npos;
  }
  // Known to all nodes that run, and on their disks.
  void change(const std::string& value) {
    run(nodes_[0], {"volume", "set", "vol", "user.x", value});
    for (const Node& node : nodes_) {
      if (node.pid == 0) continue;
      ASSERT_TRUE(eventually([&] {
        return has(node, value) && read_text(node.state() + "/state.json").find(value) != std::string::npos &&
               read_text(node.conf() + "/state.json").find(value) != std::string::npos;
      }));
    }
  }
  // All that there is under /var/lib/voldfs, as `rm -rf` of a person who runs it on several nodes.
  static void wipe(const Node& node) {
    std::error_code daemon_writes;
    for (const auto& entry : fs::directory_iterator(node.state())) fs::remove_all(entry.path(), daemon_writes);
  }
  // All of them take changes again, what was known is still known, and the bricks are the same processes.
  void expect_whole(const std::string& known) {
    for (const Node& node : nodes_)
      EXPECT_TRUE(eventually([&] { return has(node, known); }, 60s)) << ctl(node, {"volume", "info"});
    for (size_t i = 0; i < nodes_.size(); ++i) {
      const std::string value = "after" + std::to_string(i);
      Output last;
      EXPECT_TRUE(eventually(
          [&] {
            last = ctl(nodes_[i], {"volume", "set", "vol", "user.x", value});
            return last.code == 0;
          },
          60s))
          << last;
      for (const Node& node : nodes_) EXPECT_TRUE(eventually([&] { return has(node, value); }, 60s));
      EXPECT_EQ(pid(nodes_[i]), bricks_[i]);
      EXPECT_TRUE(fs::exists(nodes_[i].state() + "/maps/vol.json"));
    }
    // And the bricks have taken the maps of the new incarnation.
    const std::string incarnation = ctl(nodes_[0], {"volume", "map", "vol", "--json"}).json().at("incarnation");
    for (const Node& node : nodes_) {
      EXPECT_TRUE(eventually([&] {
        return read_text(node.brick("vol-brick") + "/.voldfs/map.json").find(incarnation) != std::string::npos;
      }));
    }
  }
  std::vector<pid_t> bricks_;
};

TEST_F(MajorityLossFault, Two_StateOfBothRemovedAndRestarted_GoesOnByItself) {
  ASSERT_NO_FATAL_FAILURE(make(2));
  for (Node& node : nodes_) kill_node(node);
  for (Node& node : nodes_) wipe(node);
  for (Node& node : nodes_) ASSERT_NO_FATAL_FAILURE(start_node(node));
  expect_whole("before");
}

TEST_F(MajorityLossFault, Two_StateOfBothRemovedUnderRunningDaemons_GoesOnByItself) {
  ASSERT_NO_FATAL_FAILURE(make(2));
  for (Node& node : nodes_) wipe(node);
  expect_whole("before");
}

TEST_F(MajorityLossFault, Three_TwoLost_TheThirdHasTheLog) {
  ASSERT_NO_FATAL_FAILURE(make(3));
  for (size_t i : {0, 1}) kill_node(nodes_[i]);
  for (size_t i : {0, 1}) {
    wipe(nodes_[i]);
    fs::remove(nodes_[i].conf() + "/state.json");
  }
  for (size_t i : {0, 1}) ASSERT_NO_FATAL_FAILURE(start_node(nodes_[i]));
  expect_whole("before");
}

// The only log that is left is an old one: what the others know beside their lost logs is later.
TEST_F(MajorityLossFault, Three_TwoLostTheirLogs_TheThirdIsBehind_NothingIsUndone) {
  ASSERT_NO_FATAL_FAILURE(make(3));
  kill_node(nodes_[2]);
  ASSERT_NO_FATAL_FAILURE(change("later"));
  for (size_t i : {0, 1}) kill_node(nodes_[i]);
  for (size_t i : {0, 1}) wipe(nodes_[i]);
  for (Node& node : nodes_) ASSERT_NO_FATAL_FAILURE(start_node(node));
  expect_whole("later");
}

// Six nodes are five voters and a stand-by. Nobody needs its log, and its bricks are part of the cluster.
TEST_F(MajorityLossFault, Six_AllVotersLost_TheStandbyComesBackToo) {
  ASSERT_NO_FATAL_FAILURE(make(6));
  for (size_t i = 0; i < 5; ++i) kill_node(nodes_[i]);
  for (size_t i = 0; i < 5; ++i) wipe(nodes_[i]);
  for (size_t i = 0; i < 5; ++i) ASSERT_NO_FATAL_FAILURE(start_node(nodes_[i]));
  expect_whole("before");
}

// Not by itself while one of them cannot be asked: it may know more.
TEST_F(MajorityLossFault, Three_TwoLostAndTheThirdIsDown_SaysSoAndRecoverGoesOn) {
  ASSERT_NO_FATAL_FAILURE(make(3));
  for (Node& node : nodes_) kill_node(node);
  for (size_t i : {0, 1}) {
    wipe(nodes_[i]);
    ASSERT_NO_FATAL_FAILURE(start_node(nodes_[i]));
  }
  const Output refused = ctl(nodes_[0], {"volume", "set", "vol", "user.x", "y"});
  EXPECT_EQ(refused.code, 1) << refused;
  EXPECT_NE(refused.err.find("these peers do not respond: " + nodes_[2].address), std::string::npos) << refused;
  EXPECT_NE(refused.err.find("have lost their cluster logs"), std::string::npos) << refused;
  EXPECT_NE(refused.err.find("voldctl peer recover"), std::string::npos) << refused;
  const Output unnamed = ctl(nodes_[0], {"peer", "recover", nodes_[1].address});
  EXPECT_NE(unnamed.err.find("add it to the list"), std::string::npos) << unnamed;
  run(nodes_[0], {"peer", "recover", nodes_[2].address});
  for (size_t i : {0, 1}) {
    const std::string value = "after" + std::to_string(i);
    EXPECT_TRUE(eventually([&] { return ctl(nodes_[i], {"volume", "set", "vol", "user.x", value}).code == 0; }, 60s));
    EXPECT_TRUE(eventually([&] { return has(nodes_[1 - i], value); }, 60s));
    EXPECT_EQ(pid(nodes_[i]), bricks_[i]);
  }
}

// Also what lay beside the state directories.
TEST_F(MajorityLossFault, Two_NobodyKnowsTheState_SaysSoAndABackupBringsItBack) {
  ASSERT_NO_FATAL_FAILURE(make(2));
  const std::string backup = top_ + "/backup";
  run(nodes_[0], {"backup", backup});
  const std::string good = read_text(backup);
  kill_node(nodes_[1]);
  // What one alone knows is kept, and said to be that.
  Output old;
  EXPECT_TRUE(eventually([&] { return (old = ctl(nodes_[0], {"backup", top_ + "/old"})).code == 3; })) << old;
  EXPECT_NE(old.err.find("cannot reach a majority"), std::string::npos) << old;
  EXPECT_EQ(Json::parse(read_text(top_ + "/old")).at("state"), Json::parse(good).at("state"));
  kill_node(nodes_[0]);
  for (Node& node : nodes_) {
    wipe(node);
    fs::remove(node.conf() + "/state.json");
    ASSERT_NO_FATAL_FAILURE(start_node(node));
  }
  const Output nothing = ctl(nodes_[0], {"backup", backup});
  EXPECT_EQ(nothing.code, 1) << nothing;
  EXPECT_NE(nothing.err.find("There is nothing to back up"), std::string::npos) << nothing;
  EXPECT_EQ(read_text(backup), good);
  const Output refused = ctl(nodes_[1], {"volume", "create", "new", spec(nodes_[1], "new"), "force"});
  EXPECT_EQ(refused.code, 1) << refused;
  EXPECT_NE(refused.err.find("voldctl restore"), std::string::npos) << refused;
  run(nodes_[0], {"restore", backup});
  expect_whole("before");
  // A node that has lost everything while the others go on needs none, and makes no second cluster of it.
  kill_node(nodes_[0]);
  wipe(nodes_[0]);
  fs::remove(nodes_[0].conf() + "/state.json");
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
  expect_whole("after1");
}

// A cluster of one goes on by itself with what it knows. Where it knows nothing, the bricks are not those of no
// cluster.
TEST_F(MajorityLossFault, One_StateIsLost_BricksGoOnAndABackupBringsItBack) {
  ASSERT_NO_FATAL_FAILURE(make(1));
  Node& node = nodes_[0];
  std::string known = "before";
  for (const std::vector<std::string>& lost : {std::vector<std::string>{"state.json"}, {"state.json", "node.json"}}) {
    SCOPED_TRACE(lost.back());
    run(node, {"backup", top_ + "/backup"});
    kill_node(node);
    wipe(node);
    for (const std::string& file : lost) fs::remove(node.conf() + "/" + file);
    for (int starts = 0; starts < 2; ++starts) {
      kill_node(node);
      ASSERT_NO_FATAL_FAILURE(start_node(node));
      const Output refused = ctl(node, {"volume", "create", "new", spec(node, "new"), "force"});
      EXPECT_EQ(refused.code, 1) << refused;
      EXPECT_NE(refused.err.find("voldctl restore"), std::string::npos) << refused;
    }
    EXPECT_EQ(pid(node), bricks_[0]);
    run(node, {"restore", top_ + "/backup"});
    expect_whole(std::exchange(known, "after0"));
  }
}

// The machines are new ones, but for the disks with the bricks, and there is no backup.
TEST_F(MajorityLossFault, Two_OnlyTheBricksAreLeft_TheyBringTheVolumeBack) {
  ASSERT_NO_FATAL_FAILURE(make(2));
  for (Node& node : nodes_) kill_node(node);
  for (Node& node : nodes_) ASSERT_NO_FATAL_FAILURE(reinstall(node));
  const std::string file = top_ + "/backup", second = nodes_[1].address;
  EXPECT_NE(ctl(nodes_[0], {"backup", file, "--from-bricks", top_}).err.find("is not a readable voldfs brick"),
            std::string::npos);
  run(nodes_[0], {"backup", file, "--from-bricks", nodes_[0].brick("vol-brick")});
  run(nodes_[0], {"restore", file});
  // It is the same machine, given up by the restore: nobody is asked whether it is lost.
  const Output back = run_program({"voldctl", "--run-dir=" + nodes_[0].dir + "/run", "--state-dir=" + nodes_[0].state(),
                                   "peer", "probe", second, "--replace=" + second});
  ASSERT_EQ(back.code, 0) << back;
  expect_whole("before");
}

// A restore whose answer was lost is given again, and a cluster is not taken back twice.
TEST_F(MajorityLossFault, Restore_AgainUnderTheSameId_IsDoneOnce) {
  ASSERT_NO_FATAL_FAILURE(make(2));
  run(nodes_[0], {"backup", top_ + "/backup"});
  const Json backup = Json::parse(read_text(top_ + "/backup"));
  const auto restore = [&](const Node& node, const char* id) {
    const Json request = {{"backup", backup}, {"id", id}};
    const auto reply = mgmt::http_call({node.dir + "/run/voldmgmt.socket", "", 0, nullptr}, "POST", "/v1/restore",
                                       request.dump(), 20'000);
    return reply ? Json::parse(reply->body) : Json(reply.error());
  };
  const auto incarnation = [&] { return ctl(nodes_[0], {"volume", "map", "vol", "--json"}).json().at("incarnation"); };
  const Json first = restore(nodes_[0], "00000000-0000-0000-0000-000000000001");
  EXPECT_TRUE(first.value("ok", false)) << first;
  const Json once = incarnation();
  EXPECT_EQ(restore(nodes_[1], "00000000-0000-0000-0000-000000000001"), first);
  EXPECT_EQ(incarnation(), once);
  EXPECT_TRUE(restore(nodes_[0], "00000000-0000-0000-0000-000000000002").value("ok", false));
  EXPECT_NE(incarnation(), once);
}

// The same, with several at it at once, or cut off in the middle.
class RecoveryStepsFault : public MajorityLossFault {
 protected:
  RecoveryStepsFault() { with_fault_points(); }

  static bool seen(const Node& node, const std::string& step) { return fs::exists(faults(node) + "/seen/" + step); }
  static void await_step(const Node& node, const std::string& step) {
    fs::remove(faults(node) + "/seen/" + step);
    ASSERT_TRUE(eventually([&] { return seen(node, step); }, 60s)) << step;
  }
};

// Two have their logs, too few for a majority, and one of them goes on. The other, which asks it while it has no log
// open, does not do the same.
TEST_F(RecoveryStepsFault, Four_TwoLost_OnlyOneOfTheOthersGoesOn) {
  ASSERT_NO_FATAL_FAILURE(make(4));
  for (size_t i : {2, 3}) kill_node(nodes_[i]);
  for (size_t i : {2, 3}) wipe(nodes_[i]);
  for (size_t i : {0, 1}) slow_down(nodes_[i], "alone.closed", 120'000);
  for (size_t i : {2, 3}) ASSERT_NO_FATAL_FAILURE(start_node(nodes_[i]));
  ASSERT_TRUE(eventually([&] { return seen(nodes_[0], "alone.closed") || seen(nodes_[1], "alone.closed"); }, 60s));
  const Node& other = nodes_[seen(nodes_[0], "alone.closed") ? 1 : 0];
  for (int i = 0; i < 2; ++i) ASSERT_NO_FATAL_FAILURE(await_step(other, "recover.looked"));
  EXPECT_FALSE(seen(other, "alone.closed"));
  for (size_t i : {0, 1}) slow_down(nodes_[i], "alone.closed", 0);
  expect_whole("before");
}

// The log alone does not tell after a restart that others knew more.
TEST_F(RecoveryStepsFault, Three_KilledWhileItGoesOn_NothingIsUndone) {
  ASSERT_NO_FATAL_FAILURE(make(3));
  kill_node(nodes_[2]);
  ASSERT_NO_FATAL_FAILURE(change("later"));
  for (size_t i : {0, 1}) kill_node(nodes_[i]);
  for (size_t i : {0, 1}) wipe(nodes_[i]);
  const std::vector<std::string> steps = {"recover.noted", "alone.closed", "recover.alone"};
  for (const std::string& step : steps) arm(nodes_[2], step);
  for (size_t i : {2, 0, 1}) ASSERT_NO_FATAL_FAILURE(start_node(nodes_[i]));
  for (const std::string& step : steps) {
    SCOPED_TRACE(step);
    ASSERT_TRUE(eventually([&] { return ended(nodes_[2]); }, 60s));
    EXPECT_FALSE(fs::exists(faults(nodes_[2]) + "/kill/" + step));
    ASSERT_NO_FATAL_FAILURE(start_node(nodes_[2]));
  }
  expect_whole("later");
  EXPECT_TRUE(eventually([&] { return !fs::exists(nodes_[2].conf() + "/recovery.json"); }));
}

// By an administrator's word, which is given again until it has happened.
TEST_F(RecoveryStepsFault, Three_KilledWhileItRecoversWithoutTheLost_GoesOnAndTakesNewMachines) {
  ASSERT_NO_FATAL_FAILURE(make(3));
  for (size_t i : {1, 2}) kill_node(nodes_[i]);
  const std::vector<std::string> lost = {nodes_[1].address, nodes_[2].address};
  for (const std::string step : {"recover.noted", "alone.closed", "recover.alone", "commit.begin", "commit.answered"}) {
    SCOPED_TRACE(step);
    arm(nodes_[0], step);
    bool is_over = false;  // by itself, before the step was armed
    EXPECT_TRUE(eventually(
        [&] {
          const Output output = ctl(nodes_[0], {"peer", "recover", lost[0], lost[1]});
          is_over = step.starts_with("commit") && output.err.find("The cluster has a majority") != std::string::npos;
          return is_over || ended(nodes_[0]);
        },
        60s));
    if (is_over && disarm(nodes_[0], step)) break;
    ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
  }
  EXPECT_TRUE(eventually([&] { return has(nodes_[0], "before"); }, 60s));
  EXPECT_TRUE(eventually([&] { return !fs::exists(nodes_[0].conf() + "/recovery.json"); }));
  for (size_t i : {1, 2}) {
    ASSERT_NO_FATAL_FAILURE(reinstall(nodes_[i]));
    run(nodes_[0], {"peer", "probe", nodes_[i].address, "--replace=" + nodes_[i].address});
  }
  expect_whole("before");
}

// One of two has lost its log, and the other, which has everything, takes it back, and is just about to recover from
// what it has seen a moment before.
TEST_F(RecoveryStepsFault, Two_OneIsTakenBackMeanwhile_NothingIsRecovered) {
  ASSERT_NO_FATAL_FAILURE(make(2));
  const Node& whole = nodes_[0];
  const auto incarnation = [&] { return ctl(whole, {"volume", "map", "vol", "--json"}).json().at("incarnation"); };
  const Json before = incarnation();
  kill_node(nodes_[1]);
  wipe(nodes_[1]);
  for (const char* step : {"renew.begin", "alone.closed"}) slow_down(whole, step, 120'000);
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[1]));
  ASSERT_NO_FATAL_FAILURE(await_step(whole, "recover.looked"));
  slow_down(whole, "recover.looked", 120'000);
  ASSERT_NO_FATAL_FAILURE(await_step(whole, "recover.looked"));
  slow_down(whole, "renew.begin", 0);
  ASSERT_TRUE(eventually([&] { return seen(whole, "alone.closed"); }, 60s));
  slow_down(whole, "recover.looked", 0);
  ASSERT_TRUE(eventually([&] { return seen(whole, "recover.decided"); }));
  slow_down(whole, "alone.closed", 0);
  expect_whole("before");
  EXPECT_EQ(incarnation(), before);
}

// The leader and a third that is given its vote have agreed on that without the other of two, and lost is the leader.
TEST_F(RecoveryStepsFault, Two_ThirdGotItsVoteWithoutTheOther_WhoDoesNotGoOnAlone) {
  ASSERT_NO_FATAL_FAILURE(make(2));
  for (const Node& node : nodes_) {
    fs::remove(faults(node) + "/seen/members.assign");
    slow_down(node, "members.assign", 120'000);
  }
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  auto probing = std::async(std::launch::async, [from = nodes_[0], third = nodes_[2].address] {
    return ctl(from, {"peer", "probe", third});
  });
  ASSERT_TRUE(eventually([&] { return seen(nodes_[0], "members.assign") || seen(nodes_[1], "members.assign"); }));
  if (seen(nodes_[1], "members.assign")) std::swap(nodes_[0], nodes_[1]);
  Node &leader = nodes_[0], &other = nodes_[1], &third = nodes_[2];
  ASSERT_TRUE(
      eventually([&] { return read_text(other.state() + "/state.json").find(third.address) != std::string::npos; }));
  const std::string entries = faults(leader) + "/cut/" + other.address + ".entries";
  std::ofstream(entries) << "";
  for (const Node* node : {&leader, &other}) slow_down(*node, "members.assign", 0);
  const Output probed = probing.get();
  ASSERT_EQ(probed.code, 0) << probed;
  kill_node(other);
  fs::remove(entries);
  ASSERT_NO_FATAL_FAILURE(change("later"));
  kill_node(leader);
  wipe(leader);
  cut(other, third);
  for (Node* node : {&other, &leader}) ASSERT_NO_FATAL_FAILURE(start_node(*node));
  for (int i = 0; i < 2; ++i) ASSERT_NO_FATAL_FAILURE(await_step(other, "renew.begin"));
  EXPECT_FALSE(seen(other, "alone.closed"));
  mend(other, third);
  for (const Node& node : nodes_)
    EXPECT_TRUE(eventually([&] { return has(node, "later"); }, 60s)) << ctl(node, {"volume", "info"});
}

// The cluster has agreed on the new number of a node that lost its log, and gives it up before the node has the log.
TEST_F(RecoveryStepsFault, Three_NewNumberIsGivenUp_NodeTakesAnother) {
  ASSERT_NO_FATAL_FAILURE(make(3));
  const Node& waiting = nodes_[1];
  kill_node(nodes_[1]);
  wipe(waiting);
  const auto entries = [&](size_t i) { return faults(nodes_[i]) + "/cut/" + waiting.address + ".entries"; };
  for (size_t i : {0, 2}) std::ofstream(entries(i)) << "";
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[1]));
  ASSERT_TRUE(eventually(
      [&] {
        const Json own = Json::parse(read_text(waiting.conf() + "/node.json"), nullptr, false);
        const Json state = ctl(nodes_[0], {"get-state", "--json"}).json().value("state", Json::object());
        return std::ranges::any_of(state.value("peers", Json::array()), [&](const Json& peer) {
          return peer.at("address") == waiting.address && peer.at("voter") == own.value("voter", Json());
        });
      },
      60s));
  kill_node(nodes_[2]);
  Output recovered;
  ASSERT_TRUE(eventually(
      [&] {
        return (recovered = ctl(nodes_[0], {"peer", "recover", nodes_[2].address})).code == 0;
      },
      60s))
      << recovered;
  for (size_t i : {0, 2}) fs::remove(entries(i));
  run(nodes_[0], {"volume", "set", "vol", "user.x", "after"});
  EXPECT_TRUE(eventually([&] { return has(waiting, "after"); }, 60s)) << ctl(waiting, {"volume", "info"});
}

}  // namespace
}  // namespace voldfs
