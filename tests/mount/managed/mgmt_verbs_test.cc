#include <set>
#include <sstream>
#include <thread>

#include "brick/base/disk/brick_processes.h"
#include "tests/mount/managed/mgmt_words.h"

// The verbs of voldctl beyond the life of a volume: their words, their JSON, their exit status.

namespace voldfs::test {
namespace {

class MgmtVerbsTest : public MgmtWords {
 protected:
  static std::set<std::string> keys(const Json& json) {
    std::set<std::string> all;
    for (const auto& [key, value] : json.items()) all.insert(key);
    return all;
  }
};

TEST_F(MgmtVerbsTest, Json_EveryRead_KeepsItsShape) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const Node& node = nodes_[0];
  using Keys = std::set<std::string>;
  const Keys about = {"complete", "quorum", "age_ms", "from_files"};
  const Json list = json_of(node, {"volume", "list"});
  EXPECT_EQ(keys(list), (Keys{"about", "volumes"}));
  EXPECT_EQ(list.at("volumes"), Json::array({"vol"}));
  EXPECT_EQ(keys(list.at("about")), about);
  const Json info = json_of(node, {"volume", "info"});
  EXPECT_EQ(keys(info), (Keys{"about", "volumes"}));
  EXPECT_EQ(keys(info.at("volumes").at("vol")), (Keys{"created", "map", "owners", "ready", "started"}));
  const Json status = json_of(node, {"volume", "status"});
  EXPECT_EQ(keys(status), (Keys{"about", "bricks", "health", "tasks", "volumes"}));
  EXPECT_EQ(keys(status.at("about")), (Keys{"complete", "quorum", "age_ms", "from_files", "missing"}));
  EXPECT_EQ(keys(json_of(node, {"volume", "get", "vol", "all"})), (Keys{"about", "options"}));
  const Json help = json_of(node, {"volume", "set", "help"});
  ASSERT_FALSE(help.at("options").empty());
  EXPECT_EQ(keys(help.at("options")[0]), (Keys{"key", "default", "range", "meaning"}));
  const std::string help_text = run(node, {"volume", "set", "help"});  // the completion reads it
  for (const Json& option : help.at("options")) {
    std::string text;
    for (const auto& [title, key] :
         {std::pair{"Option", "key"}, {"Default Value", "default"}, {"Range", "range"}, {"Description", "meaning"}})
      text += std::string(title) + ": " + option.at(key).get<std::string>() + "\n";
    EXPECT_TRUE(has(help_text, text)) << text;
  }
  for (const char* noun : {"peer", "pool"}) {
    const Json peers = json_of(node, {noun, std::string(noun) == "peer" ? "status" : "list"});
    EXPECT_EQ(keys(peers), (Keys{"about", "peers", "status"}));
    EXPECT_EQ(keys(peers.at("peers")[0]),
              (Keys{"id", "name", "address", "api_port", "raft_port", "brick_port_first", "voter", "role", "witness"}));
  }
  EXPECT_EQ(keys(json_of(node, {"get-state"})), (Keys{"about", "state", "status"}));
  EXPECT_EQ(keys(json_of(node, {"webhook", "list"})), (Keys{"about", "webhooks"}));
  EXPECT_EQ(keys(json_of(node, {"doctor"})),
            (Keys{"advice", "errors", "findings", "nodes", "unexamined", "warnings"}));
  EXPECT_EQ(keys(json_of(node, {"peer", "token"})), (Keys{"api_token", "authority", "token"}));
  EXPECT_EQ(keys(json_of(node, {"backup", top_ + "/b"})), (Keys{"file", "peers", "version", "volumes"}));
  EXPECT_EQ(keys(json_of(node, {"volume", "start", "nothing"}, 1)), (Keys{"error"}));
  EXPECT_EQ(ctl(node, {"no-such-noun"}).code, 2);
}

TEST_F(MgmtVerbsTest, Json_SecretRotateRecover_KeepTheirShape) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  const Node& node = nodes_[0];
  run(node, {"volume", "start", "vol"});
  using Keys = std::set<std::string>;
  EXPECT_EQ(keys(json_of(node, {"volume", "secret", "vol"})), (Keys{"about", "secret", "volume"}));
  const Json rotated = json_of(node, {"volume", "log", "rotate", "vol"});
  EXPECT_EQ(keys(rotated), (Keys{"result", "volume"}));
  EXPECT_EQ(keys(rotated.at("result")), (Keys{"failed", "missing", "ok", "rotated"}));
  kill_node(nodes_[1]);
  ASSERT_TRUE(eventually([&] { return ctl(node, {"volume", "list"}).code == 3; }));
  EXPECT_EQ(keys(json_of(node, {"peer", "recover", nodes_[1].address})), (Keys{"ok", "version"}));
}

TEST_F(MgmtVerbsTest, Json_BricksAndEvents_KeepTheirShape) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const Node& node = nodes_[0];
  run(node, {"volume", "start", "vol"});
  using Keys = std::set<std::string>;
  EXPECT_EQ(keys(json_of(node, {"brick", "start", node.brick("vol-brick"), "--conf-dir=" + node.conf()})),
            (Keys{"brick", "path"}));
  const std::string map = top_ + "/unmanaged.json", brick = top_ + "/unmanaged", plain = top_ + "/plain";
  fs::create_directory(brick), fs::create_directory(plain);
  run(node, {"map", "create", "--out=" + map, "unmanaged", "127.0.0.9:" + brick});
  EXPECT_EQ(keys(json_of(node, {"brick", "init", "--path=" + brick, "--map=" + map})), (Keys{"lost", "map", "path"}));
  EXPECT_EQ(keys(json_of(node, {"brick", "clean-glusterfs", plain})),
            (Keys{"attributed", "links", "nameless", "path"}));
  std::string events;
  ASSERT_TRUE(eventually([&] { return !(events = run(node, {"events", "--json"})).empty(); }));
  std::istringstream lines(events);
  for (std::string line; std::getline(lines, line);)
    EXPECT_EQ(keys(Json::parse(line)), (Keys{"data", "node", "number", "time", "type"})) << line;
}

TEST_F(MgmtVerbsTest, Wrong_VerbOrNoDaemon_IsASentence) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const Node& node = nodes_[0];
  const Output unknown = ctl(node, {"volume", "destroy", "vol"});
  EXPECT_EQ(unknown.code, 2);
  EXPECT_TRUE(has(unknown.err, "Unknown command `volume destroy`. `voldctl volume --help` lists")) << unknown;
  EXPECT_TRUE(
      has(json_of(node, {"volume", "destroy", "vol"}, 2).value("error", ""), "Unknown command `volume destroy`"));
  EXPECT_TRUE(has(ctl(node, {"volumes"}).err, "Unknown command \"volumes\". Did you mean `volume`?"));
  EXPECT_TRUE(has(ctl(node, {"peer"}).err, "A command is missing. `voldctl peer --help`"));
  const Output nameless = ctl(node, {"volume", "create"});
  EXPECT_EQ(nameless.code, 2);
  EXPECT_TRUE(has(nameless.err, "voldctl: NAME is required\nUsage: voldctl volume create ")) << nameless;
  EXPECT_EQ(ctl(node, {"volume", "create", "vol"}).code, 2);
  for (const std::vector<std::string>& help :
       {std::vector<std::string>{"help"}, {"volume", "help"}, {"volume", "create", "--help"}}) {
    const Output output = ctl(node, help);
    EXPECT_EQ(output.code, 0);
    EXPECT_TRUE(has(output.out, "Usage: voldctl")) << output;
  }
  // No question is asked before, and nothing is changed.
  for (const std::vector<std::string>& further :
       {std::vector<std::string>{"volume", "stop", "vol", "vol2"}, {"volume", "start", "vol", "forec"}}) {
    const Output output = ask(node, further);
    EXPECT_EQ(output.code, 2) << output;
    EXPECT_TRUE(has(output.err, "the arguments are NAME [force], for a single volume.")) << output;
  }
  const Output disperse =
      ctl(node, {"volume", "create", "vol", "disperse", "2", spec(node, "a"), spec(node, "b"), "force"});
  EXPECT_TRUE(has(disperse.err, "replicated volumes, not `disperse`")) << disperse;
  EXPECT_TRUE(
      has(ctl(node, {"volume", "create", "vol", "transport", "tcp", spec(node, "a"), spec(node, "a"), "force"}).err,
          "was specified twice"));
  kill_node(nodes_[0]);
  for (const std::vector<std::string>& verb : {std::vector<std::string>{"peer", "token"},
                                               {"peer", "probe", "127.0.0.9"},
                                               {"peer", "recover", "127.0.0.9"},
                                               {"events"},
                                               {"volume", "log", "rotate", "vol"}}) {
    const Output output = ctl(node, verb);
    EXPECT_EQ(output.code, 1) << verb[0];
    EXPECT_TRUE(has(output.err, "voldmgmt is not running on this server. Start it with `systemctl start voldmgmt`."))
        << output;
  }
  EXPECT_TRUE(has(ctl(node, {"doctor", "--conf-dir=" + node.dir + "/etc"}).out, "clocks      not examined"))
      << "nobody looked";
}

TEST_F(MgmtVerbsTest, Destruction_NobodyToAsk_ChangesNothing) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  run(nodes_[0], {"backup", top_ + "/backup"});
  for (const std::vector<std::string>& verb : {std::vector<std::string>{"volume", "delete", "vol"},
                                               {"volume", "stop", "vol"},
                                               {"restore", top_ + "/backup"},
                                               {"peer", "recover", "x"}}) {
    const Output output = ask(nodes_[0], verb);
    EXPECT_EQ(output.code, 1) << verb[0];
    EXPECT_TRUE(has(output.err, "nothing was changed")) << output.err;
    EXPECT_EQ(has(output.err, "there will be two clusters"), verb[1] == "recover") << output.err;
  }
  EXPECT_EQ(run(nodes_[0], {"volume", "list"}), "vol\n");
}

TEST_F(MgmtVerbsTest, Destruction_AnsweredOrYes_IsDone) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  const Output stopped = ask(nodes_[0], {"-y", "volume", "stop", "vol"});
  EXPECT_EQ(stopped.code, 0) << stopped;
  EXPECT_EQ(ask(nodes_[0], {"volume", "delete", "vol"}, "n\n").code, 1);
  const Output deleted = ask(nodes_[0], {"volume", "delete", "vol"}, "y\n");
  EXPECT_EQ(deleted.code, 0) << deleted;
  EXPECT_EQ(run(nodes_[0], {"volume", "list"}), "No volumes present in cluster\n");
}

TEST_F(MgmtVerbsTest, NotRoot_IsToldSo) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const Node& node = nodes_[0];
  for (const fs::path& above : {fs::path(top_), fs::path(top_).parent_path()})
    fs::permissions(above, fs::perms::others_exec, fs::perm_options::add);
  const auto as_nobody = [&](const std::string& verb) {
    // By its descriptor, for the build's directory may be root's alone.
    return shell("exec 9<$(command -v voldctl); setpriv --reuid=65534 --regid=65534 --clear-groups /proc/self/fd/9 -y" +
                 (" --run-dir=" + node.dir) + "/run --state-dir=" + node.state() + " --conf-dir=" + node.conf() + " " +
                 verb);
  };
  for (const char* verb : {"volume list", "volume status", "volume stop vol", "volume secret vol", "peer token",
                           "events", "doctor", "backup /dev/null"}) {
    const Output output = as_nobody(verb);
    EXPECT_EQ(output.code, 1) << verb << ": " << output;
    EXPECT_TRUE(has(output.err, "voldmgmt on this server accepts commands only from root") &&
                has(output.err, "Run voldctl as root."))
        << verb << ": " << output;
  }
  EXPECT_TRUE(has(as_nobody("brick start " + node.brick("vol-brick")).err, "Only root can start a brick."));
}

// The files of the state are written behind a change's answer.
TEST_F(MgmtVerbsTest, Secret_VolumeMadeAnew_IsTheNewOne) {
  with_fault_points();
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const Node& node = nodes_[0];
  create_volume("vol");
  const std::string before = run(node, {"volume", "secret", "vol"});
  ASSERT_TRUE(
      eventually([&] { return has(read_text(node.state() + "/state.json"), before.substr(0, before.size() - 1)); }));
  slow_down(node, "file.state.json.written", 120'000);
  run(node, {"volume", "delete", "vol"});
  run(node, {"volume", "create", "vol", spec(node, "other"), "force"});
  const std::string after = run(node, {"volume", "secret", "vol"});
  EXPECT_NE(after, before);
  EXPECT_EQ(after.size(), before.size());
  EXPECT_EQ(ctl(node, {"volume", "secret", "nothing"}).code, 1);
  // What is left without a daemon may be old, and says so.
  kill_node(nodes_[0]);
  const Output old = ctl(node, {"volume", "secret", "vol"});
  EXPECT_TRUE(old.code == 3 && old.out == before && has(old.err, "based on the saved cluster state")) << old;
}

// As on a busy machine: the daemon does not say in time how the brick is, and its files do not have the volume yet.
TEST_F(MgmtVerbsTest, Start_DaemonAnswersLate_IsAskedAgain) {
  with_fault_points();
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const Node& node = nodes_[0];
  slow_down(node, "file.state.json.written", 120'000);
  create_volume("vol");
  slow_down(node, "status.begin", 120'000);
  Output started;
  std::thread user([&] { started = ctl(node, {"volume", "start", "vol"}); });
  for (int time = 0; time < 2; ++time)
    EXPECT_TRUE(eventually([&] { return fs::remove(faults(node) + "/seen/status.begin"); })) << time;
  for (const char* step : {"status.begin", "file.state.json.written"}) slow_down(node, step, 0);
  user.join();
  EXPECT_TRUE(started.code == 3 || process_of_brick(node.brick("vol-brick"))) << started;
}

TEST_F(MgmtVerbsTest, Rename_VolumeAndPeer_AreKnownByTheirNewNames) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const Json before = json_of(nodes_[0], {"volume", "map", "vol"});
  run(nodes_[0], {"volume", "rename", "vol", "data"});
  const Json after = json_of(nodes_[0], {"volume", "map", "data"});
  EXPECT_EQ(before.at("volume").at("id"), after.at("volume").at("id"));
  EXPECT_TRUE(eventually([&] {
    return fs::exists(nodes_[0].state() + "/maps/data.json") && !fs::exists(nodes_[0].state() + "/maps/vol.json");
  }));
  run(nodes_[0], {"peer", "rename", nodes_[0].address, "one"});
  EXPECT_TRUE(has(run(nodes_[0], {"volume", "info"}), "Brick1: one:" + nodes_[0].brick("vol-brick")));
  EXPECT_EQ(ctl(nodes_[0], {"volume", "rename", "data", ".x"}).code, 1);
}

TEST_F(MgmtVerbsTest, Host_ByAnyOfItsNames_IsThePeer) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  std::ofstream("/etc/hosts") << "127.0.0.1 localhost\n127.0.1.1 own.example\n127.0.0.3 other.example other\n";
  run(nodes_[0], {"volume", "create", "vol", "own.example:" + nodes_[0].brick("a"), "localhost:" + nodes_[0].brick("b"),
                  "other.example:" + nodes_[1].brick("c"), "[127.0.0.3]:" + nodes_[1].brick("d"), "force"});
  const std::string info = run(nodes_[0], {"volume", "info", "vol"});
  for (const std::string& brick : {"Brick1: " + spec(nodes_[0], "a"), "Brick2: " + spec(nodes_[0], "b"),
                                   "Brick3: " + spec(nodes_[1], "c"), "Brick4: " + spec(nodes_[1], "d")})
    EXPECT_TRUE(has(info, brick + "\n")) << info;
  const Output refused = ctl(nodes_[0], {"volume", "create", "more", "127.0.0.9:" + nodes_[0].brick("e"), "force"});
  EXPECT_TRUE(has(refused.err, "Host 127.0.0.9 is not a peer of this cluster (its peers are ")) << refused;
  EXPECT_TRUE(has(refused.err, "127.0.0.2") && has(refused.err, "127.0.0.3")) << refused;
  EXPECT_TRUE(has(run(nodes_[0], {"peer", "probe", "own.example"}), "That host is this server itself"));
  // As `pool list` calls it.
  run(nodes_[0], {"peer", "rename", "localhost", "one"});
  run(nodes_[0], {"peer", "rename", "other", "two"});
  const std::string bricks = run(nodes_[0], {"volume", "info", "vol"});
  EXPECT_TRUE(has(bricks, "Brick1: one:") && has(bricks, "Brick3: two:")) << bricks;
}

// As a script does that runs on all of them.
TEST_F(MgmtVerbsTest, Probe_ThreeOfEachOtherAtOnce_ComeToOneCluster) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  std::vector<std::thread> probes;
  for (size_t i = 0; i < 3; ++i)
    probes.emplace_back([this, i] { ctl(nodes_[i], {"peer", "probe", nodes_[(i + 1) % 3].address}); });
  for (std::thread& probe : probes) probe.join();
  // Whoever came too late has been told so; again, and all are in.
  for (size_t i : {1, 2}) {
    Output last;
    EXPECT_TRUE(eventually([&] {
      return (last = ctl(nodes_[0], {"peer", "probe", nodes_[i].address})).code == 0;
    })) << last;
  }
  for (const Node& node : nodes_) {
    EXPECT_TRUE(eventually([&] {
      const Output list = ctl(node, {"pool", "list", "--json"});
      return list.code == 0 && list.json().at("peers").size() == 3;
    })) << ctl(node, {"pool", "list"});
  }
}

TEST_F(MgmtVerbsTest, Probe_OfAPeerOrOfItself_IsDoneAlready) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  // Also with the token that it had once.
  EXPECT_TRUE(has(run(nodes_[0], {"peer", "probe", nodes_[1].address, "--token=" + std::string(64, 'b')}),
                  "is already a peer; its token was not needed"));
  const Output no_token = ctl(nodes_[0], {"peer", "probe", nodes_[1].address, "--token=b"});
  EXPECT_TRUE(no_token.code == 1 && has(no_token.err, "64 hexadecimal digits")) << no_token;
  EXPECT_TRUE(has(run(nodes_[0], {"peer", "probe", nodes_[0].address}), "That host is this server itself"));
}

TEST_F(MgmtVerbsTest, Detach_NodeIsAClusterOfItsOwnAgain) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  run(nodes_[0], {"volume", "create", "vol", spec(nodes_[0], "b"), "force"});
  // One that hears of it, and one that does not.
  kill_node(nodes_[2]);
  run(nodes_[0], {"peer", "detach", nodes_[2].address});
  run(nodes_[0], {"peer", "detach", nodes_[1].address});
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[2]));
  for (size_t i : {1, 2}) {
    Output last;
    EXPECT_TRUE(eventually([&] {
      last = ctl(nodes_[i], {"pool", "list", "--json"});
      const Json peers = last.code == 0 ? last.json().at("peers") : Json::array();
      return peers.size() == 1 && peers[0].at("address") == nodes_[i].address;  // itself, not who is left
    })) << last;
    EXPECT_EQ(run(nodes_[i], {"volume", "list"}), "No volumes present in cluster\n");
    run(nodes_[i], {"volume", "create", "own", spec(nodes_[i], "own"), "force"});
  }
  EXPECT_EQ(run(nodes_[0], {"volume", "list"}), "vol\n");
}

TEST_F(MgmtVerbsTest, Witness_HoldsNoBricksAndVotes) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  run(nodes_[0], {"peer", "probe", nodes_[1].address});
  run(nodes_[0], {"peer", "probe", nodes_[2].address, "--witness"});
  EXPECT_TRUE(has(run(nodes_[0], {"peer", "status"}), "Witness"));
  const Output create = ctl(nodes_[0], {"volume", "create", "vol", spec(nodes_[2], "b"), "force"});
  EXPECT_EQ(create.code, 1);
  EXPECT_TRUE(has(create.err, "is a witness")) << create.err;
  // The log takes it in within moments; then one of the two others may be lost.
  ASSERT_TRUE(eventually([&] { return ctl(nodes_[2], {"volume", "list"}).code == 0; }));
  kill_node(nodes_[1]);
  EXPECT_TRUE(eventually([&] {
    return ctl(nodes_[0], {"volume", "create", "vol", spec(nodes_[0], "b"), "force"}).code == 0;
  }));
}

TEST_F(MgmtVerbsTest, LogRotate_BricksGoOnInANewFile) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  const std::string brick = nodes_[0].brick("vol-brick");
  ASSERT_TRUE(eventually([&] { return has(run(nodes_[0], {"volume", "status"}), " Y "); }));
  const auto server = process_of_brick(brick);
  const auto logs = [&] {
    std::vector<std::string> files;
    for (const auto& file : fs::directory_iterator(nodes_[0].dir + "/log")) files.push_back(file.path().filename());
    return files;
  };
  ASSERT_EQ(logs().size(), 1u);
  const std::string log = nodes_[0].dir + "/log/" + logs()[0];
  ASSERT_TRUE(has(read_text(log), "brick_serves"));
  run(nodes_[0], {"volume", "log", "rotate", "vol"});
  EXPECT_TRUE(eventually([&] { return fs::exists(log); }));
  EXPECT_EQ(logs().size(), 2u);
  EXPECT_FALSE(has(read_text(log), "brick_serves"));
  EXPECT_EQ(process_of_brick(brick), server);  // the same process
  // Within the same second, which its name tells.
  run(nodes_[0], {"volume", "log", "rotate", "vol"});
  EXPECT_TRUE(eventually([&] { return fs::exists(log); }));
  EXPECT_EQ(logs().size(), 3u);
  run(nodes_[0], {"volume", "stop", "vol"});
  EXPECT_TRUE(eventually([&] { return has(read_text(log), "brick_stopped"); }));
  EXPECT_EQ(ctl(nodes_[0], {"volume", "log", "rotate", "vol", "x:/nothing"}).code, 1);
}

TEST_F(MgmtVerbsTest, Standby_TakesThePlaceOfALostVoter) {
  add_flag("--voter_lost_s=1");
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  run(nodes_[0], {"peer", "set-role", nodes_[2].address, "standby"});
  ASSERT_TRUE(eventually([&] { return has(ctl(nodes_[0], {"peer", "status"}).out, "stand-by"); }));
  // With two voters of which one is lost nothing can be changed: a third one is needed to have a majority.
  run(nodes_[0], {"peer", "set-role", nodes_[2].address, "voter"});
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  run(nodes_[0], {"peer", "probe", nodes_[3].address});
  run(nodes_[0], {"peer", "set-role", nodes_[3].address, "standby"});
  const auto role = [&](const Node& node) -> std::string {
    for (const Json& peer : ctl(nodes_[0], {"pool", "list", "--json"}).json().value("peers", Json::array())) {
      if (peer.at("address") == node.address) return peer.at("role");
    }
    return "";
  };
  ASSERT_EQ(role(nodes_[3]), "standby");
  kill_node(nodes_[2]);
  EXPECT_TRUE(eventually([&] { return role(nodes_[3]) == "voter" && role(nodes_[2]) == "standby"; }));
  // And the majority is one without it.
  kill_node(nodes_[1]);
  EXPECT_TRUE(eventually([&] { return ctl(nodes_[0], {"webhook", "add", "http://127.0.0.1:1/"}).code == 0; }));
}

}  // namespace
}  // namespace voldfs::test
