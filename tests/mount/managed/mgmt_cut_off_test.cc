#include <csignal>

#include "tests/mount/managed/mgmt_changes.h"

// Commands that are cut off at a chosen step: voldctl is killed or interrupted, or a probe does not come to its end.

namespace voldfs::test {
namespace {

class MgmtCommandFault : public MgmtChanges {
 protected:
  std::string own_faults() const { return top_ + "/ctl-faults"; }
  // voldctl with fault points of its own.
  pid_t spawn_ctl(const Node& node, const Line& words) {
    for (const char* part : {"/seen", "/kill"}) fs::create_directories(own_faults() + part);
    Line arguments = {
        "/usr/bin/env",  "VOLDFS_MGMT_FAULTS=" + own_faults(), std::string(VOLDFS_BINARY_DIR) + "/voldctl",
        "--mode=script", "--run-dir=" + node.dir + "/run",     "--state-dir=" + node.state()};
    arguments.insert(arguments.end(), words.begin(), words.end());
    return spawn(arguments, top_ + "/ctl.out", top_ + "/ctl.err");
  }
  int end_of(pid_t pid) {
    int status = 0;
    ::waitpid(pid, &status, 0);
    return status;
  }
};

TEST_F(MgmtCommandFault, CommandKilledAtEachStep_GivenAgainSaysWhich) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  for (const bool answered : {false, true}) {
    SCOPED_TRACE(answered ? "answered" : "begun");
    const Json undone = settled();
    for (const char* part : {"/seen", "/kill"}) fs::create_directories(own_faults() + part);
    std::ofstream(own_faults() + (answered ? "/kill/ctl.answered" : "/kill/ctl.begin")) << "";
    const int status = end_of(spawn_ctl(nodes_[0], filled(kCreate)));
    EXPECT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL) << status;
    EXPECT_EQ(settled() != undone, answered);
    const Output again = ctl(nodes_[1], filled(kCreate));
    EXPECT_EQ(again.code, answered ? 1 : 0) << again;
    EXPECT_EQ(again.err.find("already exists") != std::string::npos, answered) << again;
    must(kDelete);
  }
}

// It has given up its own cluster for a place in one that never heard of it.
TEST_F(MgmtCommandFault, ProbeCutOffForGood_NodeIsAClusterOfItsOwnAgain) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  arm(nodes_[0], "probe.joined");
  EXPECT_EQ(ctl(nodes_[0], {"peer", "probe", nodes_[1].address}).code, 1);
  ASSERT_TRUE(eventually([&] { return ended(nodes_[0]); }));
  EXPECT_EQ(ctl(nodes_[1], {"volume", "list"}).code, 3);
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
  EXPECT_TRUE(eventually(
      [&] {
        return ctl(nodes_[1], {"volume", "create", "vol", spec(nodes_[1], "b"), "force"}).code == 0;
      },
      60s));
  EXPECT_EQ(run(nodes_[0], {"volume", "list"}), "No volumes present in cluster\n");
}

// It applies its own removal before it has written down that it is a member.
TEST_F(MgmtCommandFault, DetachedRightAfterTheProbe_NodeIsAClusterOfItsOwnAgain) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  Node& joining = nodes_[1];
  slow_down(nodes_[0], "probe.joined", 60'000);
  slow_down(joining, "join.waiting", 60'000);
  const pid_t probe = spawn_ctl(nodes_[0], {"peer", "probe", joining.address});
  ASSERT_TRUE(eventually([&] { return fs::exists(faults(joining) + "/seen/join.waiting"); }));
  slow_down(nodes_[0], "probe.joined", 0);
  ASSERT_EQ(end_of(probe), 0);
  run(nodes_[0], {"peer", "detach", joining.address});
  ASSERT_TRUE(eventually([&] { return state_of(joining).is_null(); }));
  slow_down(joining, "join.waiting", 0);
  EXPECT_EQ(settled().at("peers").size(), 1u);
}

TEST_F(MgmtCommandFault, DetachedAndKilledWhileItLeaves_NodeIsAClusterOfItsOwnAgain) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  settled();
  arm(nodes_[1], "leave.aside");
  run(nodes_[0], {"peer", "detach", nodes_[1].address});
  ASSERT_TRUE(eventually([&] { return ended(nodes_[1]); }));
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[1]));
  EXPECT_EQ(settled().at("peers").size(), 1u);
}

// The new machine has asked to be taken with the number of the first probe, and is answered after the second.
TEST_F(MgmtCommandFault, ReplaceGivenAgain_RequestOfTheFirstTryComesLate_NodeKeepsItsPlace) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  settled();
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  kill_node(nodes_[2]);
  const Line replace = {"peer", "probe", nodes_[3].address, "--replace=" + nodes_[2].address};
  const auto is_asked = [&](size_t i) { return fs::exists(faults(nodes_[i]) + "/seen/renew.asked"); };
  slow_down(nodes_[3], "join.waiting", 60'000);
  arm(nodes_[0], "probe.joined");
  ASSERT_TRUE(eventually([&] { return ctl(nodes_[0], replace).code == 1 && ended(nodes_[0]); }, 60s));
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
  settled();
  for (size_t i : {0, 1}) slow_down(nodes_[i], "renew.asked", 60'000);
  slow_down(nodes_[3], "join.waiting", 0);
  ASSERT_TRUE(eventually([&] { return is_asked(0) || is_asked(1); }));
  run(nodes_[0], replace);
  const Json peers = state_of(nodes_[0]).at("peers");
  for (size_t i : {0, 1}) slow_down(nodes_[i], "renew.asked", 0);
  settled();
  EXPECT_EQ(state_of(nodes_[0]).at("peers"), peers);
}

// At the lost one's address it could pass for that one without its log, and would be looked for at the old port.
TEST_F(MgmtCommandFault, Replace_OtherPortOfTheLog_NodeAsksBeforeTheTakeover_GetsTheLog) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  settled();
  Node& fresh = nodes_[2];
  add_flag("--raft_port=24105");
  ASSERT_NO_FATAL_FAILURE(reinstall(fresh));
  slow_down(nodes_[0], "probe.joined", 60'000);
  const std::string round = faults(fresh) + "/seen/join.waiting";
  fs::remove(round);
  const pid_t probe = spawn_ctl(nodes_[0], {"peer", "probe", fresh.address, "--replace=" + fresh.address});
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(eventually([&] { return fs::remove(round); }));  // between two it has asked
  slow_down(nodes_[0], "probe.joined", 0);
  EXPECT_EQ(end_of(probe), 0) << read_text(top_ + "/ctl.err");
  settled();
}

// The node has another secret until it joins, and the cluster's from then on.
TEST_F(MgmtCommandFault, ProbeByToken_NoMajorityOrCutOff_GivenAgainTakesTheNodeIn) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  run(nodes_[0], {"peer", "probe", nodes_[1].address});
  ASSERT_NO_FATAL_FAILURE(make_stranger(nodes_[2]));
  const Line probe = {"peer", "probe", nodes_[2].address, "--token=" + kTheirSecret};
  kill_node(nodes_[1]);
  ASSERT_TRUE(eventually([&] { return ctl(nodes_[0], {"volume", "list"}).code == 3; }));
  const Output refused = ctl(nodes_[0], probe);
  EXPECT_TRUE(refused.code == 1 && says_unchanged(refused)) << refused;
  EXPECT_NE(refused.err.find("these peers do not respond: " + nodes_[1].address), std::string::npos) << refused;
  EXPECT_EQ(ctl(nodes_[2], {"volume", "list"}).code, 0) << "it is not the cluster any more that it was";
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[1]));
  arm(nodes_[0], "probe.joined");
  ASSERT_TRUE(eventually(
      [&] {
        ctl(nodes_[0], probe);
        return ended(nodes_[0]);
      },
      60s));
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
  Output again;
  EXPECT_TRUE(eventually([&] { return (again = ctl(nodes_[0], probe)).code == 0; }, 60s)) << again;
}

TEST_F(MgmtCommandFault, CommandInterrupted_SaysWhatItMeans) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  create_volume("vol");
  settled();
  run(nodes_[0], {"backup", top_ + "/backup"});
  const std::pair<Line, std::string> changes[] = {
      {{"volume", "set", "vol", "user.x", "1"}, "Run the command again to find out whether the change was made"},
      // Another command each time, for there may have been changes since.
      {{"restore", top_ + "/backup"}, "Without that option, the backup is restored a second time"}};
  for (const auto& [change, meaning] : changes) {
    SCOPED_TRACE(change[0]);
    // A change that can be taken, and not be agreed on.
    for (size_t i : {1, 2}) freeze(nodes_[i]);
    fs::remove_all(own_faults());
    fs::remove(top_ + "/ctl.err");
    const pid_t command = spawn_ctl(nodes_[0], change);
    ASSERT_TRUE(eventually([&] { return fs::exists(own_faults() + "/seen/ctl.begin"); }));
    ::kill(command, SIGINT);
    const int status = end_of(command);
    EXPECT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == 130) << status;
    EXPECT_NE(read_text(top_ + "/ctl.err").find(meaning), std::string::npos);
    for (size_t i : {1, 2}) ::kill(nodes_[i].pid, SIGCONT);
    settled();
  }
  // As it has printed it, the command is the same one: what is changed behind it stays.
  const std::string said = read_text(top_ + "/ctl.err");
  const size_t id = said.find("--again=");
  ASSERT_NE(id, std::string::npos) << said;
  const Line again = {"restore", top_ + "/backup", said.substr(id, said.find('.', id) - id)};
  must(again);
  must({"volume", "set", "vol", "user.x", "1"});
  EXPECT_EQ(run(nodes_[0], again), "restore: success: no change was needed\n");
  EXPECT_EQ(settled().at("volumes").at("vol")[1].at("user.x"), "1");
}

}  // namespace
}  // namespace voldfs::test
