#include <atomic>
#include <csignal>

#include "brick/base/id.h"
#include "mgmt/net/http.h"
#include "tests/lib/eventually.h"
#include "tests/lib/mgmt_nodes.h"

// Clusters that lose files, daemons and majorities.

namespace voldfs {
namespace {

using namespace test;

class MgmtFaultTest : public MgmtNodes {};

constexpr char kNone[] = "No volumes present in cluster\n";

TEST_F(MgmtFaultTest, One_FreshNode_IsAClusterWithoutSetup) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  EXPECT_NE(run(nodes_[0], {"volume", "info", "vol"}).find("Status: Created"), std::string::npos);
  EXPECT_EQ(run(nodes_[0], {"volume", "start", "vol"}), "volume start: vol: success\n");
  EXPECT_TRUE(eventually([&] { return brick_pid(nodes_[0].brick("vol-brick")) != 0; }));
  EXPECT_TRUE(eventually([&] {
    return ctl(nodes_[0], {"volume", "status", "vol"}).out.find(" Y ") != std::string::npos;
  }));
  const Output again = ctl(nodes_[0], {"volume", "create", "vol", spec(nodes_[0], "x"), "force"});
  EXPECT_EQ(again.code, 1);
  EXPECT_NE(again.err.find("already exists"), std::string::npos) << again.err;
  EXPECT_NE(ctl(nodes_[0], {"volume", "delete", "vol"}).err.find("stop it"), std::string::npos);
  run(nodes_[0], {"volume", "stop", "vol"});
  EXPECT_TRUE(eventually([&] { return brick_pid(nodes_[0].brick("vol-brick")) == 0; }));
  run(nodes_[0], {"volume", "delete", "vol"});
  EXPECT_EQ(run(nodes_[0], {"volume", "list"}), kNone);
}

// As in voldmgmt.service. The volume's root has the mode of the directory.
TEST_F(MgmtFaultTest, One_DaemonWithATightUmask_BrickIsOpenToUsers) {
  wrap_ = [](const Node&) { return std::vector<std::string>{"/bin/sh", "-c", "umask 0027; exec \"$@\"", "sh"}; };
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  EXPECT_EQ(fs::status(nodes_[0].brick("vol-brick")).permissions(), fs::perms(0755));
}

// A disk that goes away after a volume's first start, before its brick is known to have been made.
TEST_F(MgmtFaultTest, One_DirectoryGoneBeforeTheBrickIsMade_IsSaidAndNotMadeAgain) {
  add_flag("--voldbrick=/bin/false");
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const std::string brick = nodes_[0].brick("vol-brick"), away = brick + ".away";
  // It waits for the brick, in vain.
  std::thread starter([&] { EXPECT_EQ(ctl(nodes_[0], {"volume", "start", "vol"}).code, 3); });
  const auto status = [&] { return ctl(nodes_[0], {"volume", "status", "vol"}).out; };
  const auto says = [&](const std::string& what) {
    return eventually([&] { return status().find(what) != std::string::npos; });
  };
  EXPECT_TRUE(says("exited with status 1")) << status();
  take_brick_away(brick, away);
  EXPECT_TRUE(says("is missing. Is its disk mounted?")) << status();
  EXPECT_FALSE(fs::exists(brick));
  fs::create_directory(brick);  // the mount point
  EXPECT_TRUE(says("is not the same directory as when")) << status();
  // With a daemon that could make it a brick.
  starter.join();
  kill_node(nodes_[0]);
  add_flag("--voldbrick=");
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
  EXPECT_TRUE(says("is not the same directory as when")) << status();
  EXPECT_TRUE(fs::is_empty(brick));
  fs::remove(brick);
  fs::rename(away, brick);
  EXPECT_TRUE(says(" Y ")) << status();
  // Once that is agreed on, the note has served its time.
  EXPECT_TRUE(eventually([&] {
    for (const auto& file : fs::directory_iterator(nodes_[0].dir + "/etc/bricks")) {
      if (file.path().extension() == ".prepared") return false;
    }
    return true;
  }));
}

TEST_F(MgmtFaultTest, Two_FilesOfOneNodeRemoved_DeleteHoldsEverywhere) {
  for (const bool restart : {false, true}) {
    for (const char* lost : {"maps", "state.json", "everything"}) {
      SCOPED_TRACE(std::string(lost) + (restart ? ", restarted" : ""));
      if (nodes_.empty()) {
        ASSERT_NO_FATAL_FAILURE(add_nodes(2));
        join_all();
      }
      create_volume("vol");
      ASSERT_TRUE(eventually([&] { return all_see("vol\n"); }));
      const std::string state = nodes_[0].state();
      if (restart) kill_node(nodes_[0]);
      else freeze(nodes_[0]);  // or it may replace the files that are being listed
      for (const auto& entry : fs::directory_iterator(state)) {
        if (lost == std::string("everything") || entry.path().filename() == lost) fs::remove_all(entry.path());
      }
      if (restart) {
        ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
      } else {
        ::kill(nodes_[0].pid, SIGCONT);
      }
      // Back by themselves.
      ASSERT_TRUE(
          eventually([&] { return fs::exists(state + "/maps/vol.json") && fs::exists(state + "/state.json"); }));
      ASSERT_TRUE(eventually([&] { return ctl(nodes_[1], {"volume", "delete", "vol"}).code == 0; }));
      EXPECT_TRUE(eventually([&] { return all_see(kNone); }));
      EXPECT_TRUE(eventually([&] { return !fs::exists(state + "/maps/vol.json"); }));
    }
  }
  // Those beside it, too.
  const std::vector<fs::path> beside = {nodes_[0].conf() + "/secret", nodes_[0].conf() + "/voter.json",
                                        nodes_[0].conf() + "/node.json", nodes_[0].conf() + "/authority.pem"};
  const std::string secret = read_text(beside[0]);
  for (const fs::path& file : beside) EXPECT_TRUE(fs::remove(file)) << file;
  for (const fs::path& file : beside) EXPECT_TRUE(eventually([&] { return fs::exists(file); })) << file;
  EXPECT_EQ(read_text(beside[0]), secret);
  // And nothing comes back after restarts, in either order.
  for (Node& node : nodes_) kill_node(node);
  for (Node& node : nodes_) ASSERT_NO_FATAL_FAILURE(start_node(node));
  EXPECT_TRUE(eventually([&] { return all_see(kNone); }));
}

// Whatever a node has written, with secrets in it or not.
TEST_F(MgmtFaultTest, Two_PackagePurged_NothingIsLeftButBricks) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  Node& node = nodes_[1];
  // What it had before it joined is the last that it sets aside, and a write that is cut off leaves its file.
  ASSERT_TRUE(eventually([&] { return fs::exists(node.conf() + "/state.json"); }));
  EXPECT_TRUE(fs::exists(node.state() + "/log.former"));
  kill_node(node);
  std::ofstream(node.conf() + "/state.json.0123abcd.tmp") << "x";
  const std::string find = "find /etc/voldfs /var/lib/voldfs /run/voldfs /var/log/voldfs";
  EXPECT_EQ(shell("cp -a " + node.conf() + " /etc/voldfs && cp -a " + node.state() + " /var/lib/voldfs && cp -a " +
                  node.dir + "/run /run/voldfs && cp -a " + node.dir + "/log /var/log/voldfs")
                .code,
            0);
  EXPECT_NE(shell(find).out.find("/etc/voldfs/secret\n"), std::string::npos);
  const Output purged =
      shell("systemctl() { :; }; set -- purge; . " + std::string(VOLDFS_SOURCE_DIR) + "/tools/packaging/postrm");
  EXPECT_EQ(purged.code, 0) << purged;
  EXPECT_EQ(shell(find).out, "");
  EXPECT_NE(brick_pid(node.brick("vol-brick")), 0);
}

TEST_F(MgmtFaultTest, Two_AllDaemonsKilled_ReadsAnswerAndBricksStay) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  run(nodes_[0], {"volume", "set", "vol", "client.on-brick-down", "error"});
  const auto pid = [&](size_t i) { return brick_pid(nodes_[i].brick("vol-brick")); };
  ASSERT_TRUE(eventually([&] { return pid(0) && pid(1); }));
  const pid_t before[] = {pid(0), pid(1)};
  ASSERT_TRUE(eventually(
      [&] { return read_text(nodes_[0].state() + "/state.json").find("on-brick-down") != std::string::npos; }));
  for (Node& node : nodes_) kill_node(node);
  for (const std::vector<std::string>& read : {std::vector<std::string>{"volume", "info", "vol"},
                                               {"volume", "list"},
                                               {"volume", "status"},
                                               {"peer", "status"},
                                               {"get-state"},
                                               {"volume", "map", "vol"}}) {
    const auto begun = std::chrono::steady_clock::now();
    const Output output = ctl(nodes_[0], read);
    EXPECT_EQ(output.code, 3) << read[0] << output.err;
    EXPECT_NE(output.err.find("is not running"), std::string::npos) << output.err;
    EXPECT_FALSE(output.out.empty());
    EXPECT_TRUE(in_time(std::chrono::steady_clock::now() - begun, 5s));  // of a loaded machine; a second otherwise
  }
  const Output change = ctl(nodes_[0], {"volume", "stop", "vol"});
  EXPECT_EQ(change.code, 1);
  EXPECT_NE(change.err.find("Nothing was changed"), std::string::npos) << change.err;
  EXPECT_EQ(pid(0), before[0]);
  for (Node& node : nodes_) ASSERT_NO_FATAL_FAILURE(start_node(node));
  ASSERT_TRUE(eventually([&] { return all_see("vol\n"); }));  // they have found each other again
  EXPECT_NE(run(nodes_[0], {"volume", "info"}).find("client.on-brick-down: error"), std::string::npos);
  EXPECT_EQ(pid(0), before[0]);
  EXPECT_EQ(pid(1), before[1]);
  // A brick that dies is started again, the other left alone.
  ::kill(before[0], SIGKILL);
  EXPECT_TRUE(eventually([&] { return pid(0) != 0 && pid(0) != before[0]; }));
  EXPECT_EQ(pid(1), before[1]);
}

TEST_F(MgmtFaultTest, Two_OneStartsAloneAWeekLater_SaysHowOldItsKnowledgeIs) {
  constexpr std::chrono::milliseconds kWeek = std::chrono::weeks(1);
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  const std::string files[] = {nodes_[0].state() + "/state.json", nodes_[0].conf() + "/state.json"};
  ASSERT_TRUE(eventually([&] { return fs::exists(files[0]) && fs::exists(files[1]); }));
  for (Node& node : nodes_) kill_node(node);
  for (const std::string& file : files) fs::last_write_time(file, fs::last_write_time(file) - kWeek);
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
  EXPECT_GE(ctl(nodes_[0], {"volume", "list", "--json"}).json().at("about").at("age_ms").get<int64_t>(), kWeek.count());
  EXPECT_NE(ctl(nodes_[0], {"volume", "list"}).err.find("its information is 7 days old"), std::string::npos);
}

TEST_F(MgmtFaultTest, Two_OneDown_ChangeIsRefusedAtOnceAndNamesIt) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  kill_node(nodes_[1]);
  ASSERT_TRUE(eventually([&] { return ctl(nodes_[0], {"volume", "info", "vol"}).code == 3; }));
  // What is read is marked with its age.
  EXPECT_NE(ctl(nodes_[0], {"volume", "info", "vol"}).err.find("its information is "), std::string::npos);
  const auto age_ms = [&] {
    return ctl(nodes_[0], {"volume", "list", "--json"}).json().at("about").at("age_ms").get<int64_t>();
  };
  const int64_t before = age_ms();
  EXPECT_TRUE(before >= 0 && eventually([&] { return age_ms() > before; })) << before;
  const Output change = ctl(nodes_[0], {"volume", "set", "vol", "user.x", "y"});
  EXPECT_EQ(change.code, 1);
  EXPECT_NE(change.err.find("Nothing was changed"), std::string::npos) << change.err;
  EXPECT_NE(change.err.find(nodes_[1].address), std::string::npos) << change.err;
  // The explicit way out; a lost peer does not come back as a voter.
  run(nodes_[0], {"peer", "recover", nodes_[1].address});
  run(nodes_[0], {"volume", "set", "vol", "user.x", "y"});
  const Json map = ctl(nodes_[0], {"volume", "map", "vol", "--json"}).json();
  EXPECT_NE(map.at("incarnation"), map.at("parent_incarnation"));
}

TEST_F(MgmtFaultTest, Three_HolderOfABrickIsDown_CreateIsRefusedAndNamesIt) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  kill_node(nodes_[2]);
  std::vector<std::string> create = {"volume", "create", "vol", spec(nodes_[0], "b"), spec(nodes_[2], "b"), "force"};
  const Output refused = ctl(nodes_[0], create);
  EXPECT_EQ(refused.code, 1);
  EXPECT_NE(
      refused.err.find("Peer " + nodes_[2].address + " does not respond, so its brick cannot be created. Nothing was "),
      std::string::npos)
      << refused;
  EXPECT_EQ(run(nodes_[1], {"volume", "list"}), kNone);
  create[4] = spec(nodes_[1], "b");
  run(nodes_[0], create);
}

TEST_F(MgmtFaultTest, Three_OneLosesItsLog_TheOthersGoOnAndItComesBack) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  create_volume("vol");
  for (size_t victim : {size_t{1}, size_t{0}}) {
    SCOPED_TRACE(victim);
    kill_node(nodes_[victim]);
    fs::remove_all(nodes_[victim].state());
    const Node& other = nodes_[2];
    ASSERT_TRUE(eventually([&] {
      return ctl(other, {"volume", "set", "vol", "user.x", std::to_string(victim)}).code == 0;
    }));
    ASSERT_NO_FATAL_FAILURE(start_node(nodes_[victim]));
    ASSERT_TRUE(eventually([&] {
      return ctl(nodes_[victim], {"volume", "get", "vol", "user.x"}).out.find(std::to_string(victim)) !=
             std::string::npos;
    }));
    run(nodes_[victim], {"volume", "reset", "vol"});
  }
}

// A byte of its content, which leaves it readable; then what libraft keeps beside it.
TEST_F(MgmtFaultTest, Two_SnapshotOfOneIsDamaged_TheOtherGivesItTheLog) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  const Node& victim = nodes_[1];
  const auto snapshots = [&] {
    std::vector<fs::path> found;
    for (const auto& file : fs::directory_iterator(victim.state() + "/log")) {
      const std::string name = file.path().filename();
      if (name.starts_with("snapshot-") && !name.ends_with(".meta") && fs::exists(file.path().string() + ".meta"))
        found.push_back(file.path());
    }
    return found;
  };
  // The log grows by what is refused, too.
  const auto await_snapshot = [&] {
    std::atomic<bool> over = false;
    std::vector<std::thread> users;
    for (int i = 0; i < 16; ++i) {
      users.emplace_back([&] {
        while (!over) {
          const Json command = {{"id", Id::random().uuid()}, {"op", "webhook-remove"}, {"url", "http://127.0.0.1/"}};
          static_cast<void>(mgmt::http_call({nodes_[0].dir + "/run/voldmgmt.socket", "", 0, nullptr}, "POST",
                                            "/v1/commands", command.dump(), 20'000));
        }
      });
    }
    EXPECT_TRUE(eventually([&] { return !snapshots().empty(); }, 60s));
    over = true;
    for (std::thread& user : users) user.join();
  };
  const std::pair<const char*, void (*)(const fs::path&)> damages[] = {
      {"content",
       [](const fs::path& snapshot) {
         std::fstream file(snapshot, std::ios::in | std::ios::out | std::ios::binary);
         file.seekp(100);
         file << '~';
       }},
      {"meta cut off", [](const fs::path& snapshot) { fs::resize_file(snapshot.string() + ".meta", 10); }},
      {"meta removed", [](const fs::path& snapshot) { fs::remove(snapshot.string() + ".meta"); }}};
  for (const auto& [what, damage] : damages) {
    SCOPED_TRACE(what);
    await_snapshot();
    kill_node(nodes_[1]);
    fs::remove_all(victim.state() + "/log.lost");
    for (const fs::path& snapshot : snapshots()) damage(snapshot);
    ASSERT_NO_FATAL_FAILURE(start_node(nodes_[1]));
    EXPECT_TRUE(eventually([&] { return ctl(victim, {"volume", "set", "vol", "user.x", what}).code == 0; }));
    // Without the .meta it is none, and the log before it may still be there.
    EXPECT_TRUE(fs::exists(victim.state() + "/log.lost") || what == std::string("meta removed"));
  }
  EXPECT_NE(read_text(victim.dir + "/daemon.log").find("its checksum does not match"), std::string::npos);
}

TEST_F(MgmtFaultTest, Probe_NodeOfAnotherClusterOrWithoutTheSecret_IsRefused) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  run(nodes_[1], {"volume", "create", "theirs", spec(nodes_[1], "b"), "force"});
  const std::string there = nodes_[1].address;
  Output probe = ctl(nodes_[0], {"peer", "probe", there});
  EXPECT_EQ(probe.code, 1);
  EXPECT_NE(probe.err.find("another cluster"), std::string::npos) << probe.err;
  run(nodes_[1], {"volume", "delete", "theirs"});
  kill_node(nodes_[1]);
  std::ofstream(nodes_[1].dir + "/etc/secret") << std::string(64, 'b') << "\n";
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[1]));
  probe = ctl(nodes_[0], {"peer", "probe", there});
  EXPECT_EQ(probe.code, 1);
  EXPECT_NE(probe.err.find("peer token"), std::string::npos) << probe.err;
  std::string token = run(nodes_[1], {"peer", "token"});
  token.pop_back();
  EXPECT_NE(run(nodes_[0], {"peer", "probe", there, "--token=" + token}).find("success"), std::string::npos);
  EXPECT_NE(run(nodes_[1], {"pool", "list"}).find(nodes_[0].address), std::string::npos);
}

}  // namespace
}  // namespace voldfs
