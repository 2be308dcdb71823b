#include <fcntl.h>
#include <sys/mount.h>

#include <algorithm>
#include <functional>
#include <memory>

#include "brick/base/disk/brick_processes.h"
#include "brick/base/id.h"
#include "dht/map/volume_map.h"
#include "mgmt/net/http.h"
#include "tests/lib/eventually.h"
#include "tests/lib/loopback.h"
#include "tests/mount/managed/mgmt_words.h"

// What voldctl says of bricks and nodes that are in trouble, and where there is less and less that could tell it.

namespace voldfs::test {
namespace {

class MgmtStatusTest : public MgmtWords {
 protected:
  // Every brick of "vol" is asked, and all say that they are up; the command's exit status is this. A busy machine may
  // need another try.
  bool bricks_answer(const Node& node, int code) {
    const Output output = ctl(node, {"volume", "status", "vol", "--json"});
    if (output.code != code) return false;
    const Json bricks = output.json().at("bricks");
    return bricks.size() == nodes_.size() && std::all_of(bricks.begin(), bricks.end(), [](const Json& brick) {
             return brick.value("online", false) && brick.contains("pid") && brick.contains("since") &&
                    brick.contains("free_bytes");
           });
  }

  // The findings of the doctor that have this word.
  std::string findings(const Node& node, const std::string& word) {
    const Json report = ctl(node, {"doctor", "--json", "--conf-dir=" + node.dir + "/etc"}).json();
    std::string found;
    for (const Json& each : report.value("findings", Json::array())) {
      const std::string what = each.at("what");
      if (has(what, word))
        found += each.at("area").get<std::string>() + ": " + what + " -> " + each.at("mend").get<std::string>() + "\n";
    }
    return found;
  }
};

TEST_F(MgmtStatusTest, OfOneVolume_DeadPeerWithoutItsBricks_IsComplete) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  run(nodes_[0], {"volume", "create", "vol", spec(nodes_[0], "brick"), spec(nodes_[1], "brick"), "force"});
  run(nodes_[0], {"volume", "start", "vol"});
  kill_node(nodes_[2]);
  EXPECT_TRUE(eventually([&] { return ctl(nodes_[0], {"volume", "status", "vol"}).code == 0; }));
  EXPECT_EQ(ctl(nodes_[0], {"volume", "status"}).code, 3);
}

TEST_F(MgmtStatusTest, Doctor_NamesWhatIsWrong) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  ASSERT_TRUE(eventually([&] {
    return json_of(nodes_[0], {"doctor"}, ctl(nodes_[0], {"doctor"}).code).at("errors") == 0;
  })) << ctl(nodes_[0], {"doctor"}).out;
  ASSERT_TRUE(eventually([&] {
    return json_of(nodes_[0], {"volume", "info"}).at("volumes").at("vol").at("ready").size() == 2;
  }));
  // Of the node itself, and of the other.
  fs::permissions(nodes_[1].dir + "/etc/secret", fs::perms(0644));
  EXPECT_TRUE(has(findings(nodes_[0], "is accessible to users other than root"), "chmod 600"));
  fs::permissions(nodes_[1].dir + "/etc/secret", fs::perms(0600));
  fs::create_directories(nodes_[0].state() + "/log.lost");
  EXPECT_TRUE(has(findings(nodes_[0], "configuration changes) was moved to"), "rm -r"));
  // A brick whose disk is not there.
  const std::string brick = nodes_[1].brick("vol-brick");
  ::kill(process_of_brick(brick).value_or(0), SIGKILL);
  take_brick_away(brick, brick + ".away");
  EXPECT_TRUE(eventually([&] { return has(findings(nodes_[0], "directory is missing"), "Mount its disk"); }));
  fs::create_directories(brick);
  EXPECT_TRUE(eventually([&] { return has(findings(nodes_[0], "the directory is not a brick"), "right disk"); }));
  fs::remove_all(brick);
  fs::rename(brick + ".away", brick);
  ASSERT_TRUE(eventually([&] { return process_of_brick(brick).has_value(); }));
  // Another cluster's sibling of the map.
  run(nodes_[0], {"volume", "set", "vol", "brick.write-protect", "off"});
  auto map = dht::VolumeMap::parse(run(nodes_[0], {"volume", "map", "vol"}));
  ASSERT_TRUE(map) << map.error();
  map->incarnation = map->parent_incarnation = Id::random();
  const auto server = process_of_brick(brick);
  ASSERT_TRUE(server.has_value()) << "no server of " << brick;
  ::kill(*server, SIGSTOP);
  const std::string at = brick + "/.voldfs/map.json", kept = read_text(at);
  std::ofstream(at) << map->to_json();
  EXPECT_TRUE(has(findings(nodes_[0], "two independent recoveries"), "which cluster to keep"))
      << ctl(nodes_[0], {"doctor"}).out;
  std::ofstream(at) << kept;
  ::kill(process_of_brick(brick).value_or(0), SIGCONT);
  // A node that does not answer; and with no daemon at all.
  kill_node(nodes_[1]);
  EXPECT_TRUE(eventually([&] {
    const Output output = ctl(nodes_[0], {"doctor"});
    return output.code == 1 && has(output.out, "Server " + nodes_[1].address) && has(output.out, "does not respond") &&
           has(output.out, "majority");
  }));
  kill_node(nodes_[0]);
  EXPECT_TRUE(has(findings(nodes_[0], "voldmgmt is not running"), "systemctl start"));
}

TEST_F(MgmtStatusTest, Status_ClientsDetailTasks_ComeFromTheBricks) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  ASSERT_TRUE(eventually([&] { return bricks_answer(nodes_[0], 0); }));
  EXPECT_TRUE(has(run(nodes_[1], {"volume", "status", "vol", "clients"}), "Clients connected : 0"));
  EXPECT_TRUE(has(run(nodes_[1], {"volume", "status", "vol", "detail"}), "Disk Space Free"));
  EXPECT_TRUE(has(run(nodes_[1], {"volume", "status", "vol", "tasks"}), "no active volume tasks"));
  EXPECT_EQ(ctl(nodes_[1], {"volume", "status", "vol", "nonsense"}).code, 2);
  // The other node's daemon hangs or is dead, then this one's, then both are dead; the bricks are not, and say so.
  freeze(nodes_[1]);
  EXPECT_TRUE(eventually([&] { return bricks_answer(nodes_[0], 3); }));
  kill_node(nodes_[1]);
  EXPECT_TRUE(eventually([&] { return bricks_answer(nodes_[0], 3); }));
  EXPECT_TRUE(eventually([&] {
    return has(ctl(nodes_[0], {"volume", "info", "other"}).err,
               "Volume other does not exist, as far as this server knows. This server cannot reach a majority");
  }));
  freeze(nodes_[0]);
  // More than its socket lets wait. Those who have given up wait there too.
  for (int i = 0; i < 70; ++i)
    EXPECT_FALSE(mgmt::http_call({nodes_[0].dir + "/run/voldmgmt.socket", "", 0, nullptr}, "GET", "/healthz", "", 1));
  EXPECT_TRUE(eventually([&] { return bricks_answer(nodes_[0], 3); }));
  EXPECT_TRUE(has(ctl(nodes_[0], {"volume", "status"}).err, "voldmgmt on this server does not respond"));
  EXPECT_TRUE(has(ctl(nodes_[0], {"volume", "stop", "vol"}).err,
                  "Nothing was changed: voldmgmt on this server does not respond"));
  EXPECT_TRUE(has(findings(nodes_[0], "voldmgmt"), "does not respond. -> Check its log (journalctl -u voldmgmt)"));
  kill_node(nodes_[0]);
  EXPECT_TRUE(eventually([&] { return bricks_answer(nodes_[0], 3); }));
  EXPECT_TRUE(has(ctl(nodes_[0], {"volume", "status"}).err, "voldmgmt is not running on this server"));
}

// A FUSE file system that nobody serves.
class HungDisk {
 public:
  explicit HungDisk(std::string path) : path_(std::move(path)) {
    const std::string options = "rootmode=40000,user_id=0,group_id=0,fd=" + std::to_string(device_.get());
    EXPECT_EQ(::mount("hung", path_.c_str(), "fuse", 0, options.c_str()), 0);
  }
  ~HungDisk() { EXPECT_EQ(::umount2(path_.c_str(), MNT_FORCE | MNT_DETACH), 0); }

 private:
  const std::string path_;
  const unique_fd device_{::open("/dev/fuse", O_RDWR | O_CLOEXEC)};
};

TEST_F(MgmtStatusTest, Status_DiskHangs_DaemonAnswersAndSaysSo) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const std::string path = nodes_[0].brick("vol-brick");
  fs::create_directories(path);
  const HungDisk hung(path);
  const mgmt::HttpTarget daemon{nodes_[0].dir + "/run/voldmgmt.socket", "", 0, nullptr};
  const auto status = mgmt::http_call(daemon, "GET", "/v1/status", "", 30'000);
  EXPECT_TRUE(status && has(status->body, "A disk of this server may be hung."));
  EXPECT_TRUE(mgmt::http_call(daemon, "GET", "/metrics", "", 30'000));
}

TEST_F(MgmtStatusTest, DiskHangs_OtherBricksAreManagedAndDoctorNamesIt) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  Node& node = nodes_[0];
  create_volume("vol");
  run(node, {"volume", "start", "vol"});
  kill_node(node);  // so that it is not in the middle of a pass
  {
    const HungDisk hung(node.brick("vol-brick"));
    ASSERT_NO_FATAL_FAILURE(start_node(node));
    create_volume("other");
    run(node, {"volume", "start", "other"});
    EXPECT_NE(brick_pid(node.brick("other-brick")), 0);
    const Output examined = ctl(node, {"doctor", "--json"});
    EXPECT_TRUE(has(examined.out, "of volume vol: its disk does not respond")) << examined;
    EXPECT_TRUE(eventually([&] {
      if (const pid_t other = brick_pid(node.brick("other-brick"))) ::kill(other, SIGKILL);
      return has(run(node, {"events"}), "brick.down");
    }));
  }
  run(node, {"volume", "stop", "vol"});
  EXPECT_TRUE(eventually([&] { return brick_pid(node.brick("vol-brick")) == 0; }));
}

TEST_F(MgmtStatusTest, Status_BrickHangs_IsNeitherUpNorDown) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  ASSERT_TRUE(eventually([&] { return bricks_answer(nodes_[0], 0); }));
  const pid_t brick = process_of_brick(nodes_[0].brick("vol-brick")).value();
  ::kill(brick, SIGSTOP);
  const Output hung = ctl(nodes_[0], {"volume", "status"});
  EXPECT_EQ(hung.code, 3) << hung;
  EXPECT_TRUE(has(hung.out, "?       " + std::to_string(brick)) && has(hung.out, "did not respond in time")) << hung;
  EXPECT_TRUE(has(hung.err, "The state of these bricks is unknown, because they are unreachable: " + spec(nodes_[0], "vol-brick")))
      << hung;
  EXPECT_FALSE(json_of(nodes_[0], {"volume", "status"}, 3).at("about").at("complete"));
  ::kill(brick, SIGCONT);
  EXPECT_TRUE(eventually([&] {
    const Output output = ctl(nodes_[0], {"volume", "status"});
    return output.code == 0 && has(output.out, "Y       " + std::to_string(brick));
  }));
}

TEST_F(MgmtStatusTest, Status_HostIsOff_ItsBricksAreNotCalledDown) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  ASSERT_TRUE(eventually([&] { return bricks_answer(nodes_[0], 0); }));
  kill_node(nodes_[1]);
  ::kill(process_of_brick(nodes_[1].brick("vol-brick")).value(), SIGKILL);
  const auto status = [&](const std::string& word) {
    return ctl(nodes_[0], {"volume", "status", "vol", "--json"}).json().at("bricks").dump().find(word) !=
           std::string::npos;
  };
  // The host is there and says that nobody listens.
  EXPECT_TRUE(eventually([&] { return has(ctl(nodes_[0], {"volume", "status"}).out, "24200     N "); }));
  EXPECT_FALSE(status("unsure"));
  const SilentPort daemon(nodes_[1].address.c_str(), nodes_[1].api_port), brick(nodes_[1].address.c_str(), 24200);
  const Output off = ctl(nodes_[0], {"volume", "status", "vol"});
  EXPECT_EQ(off.code, 3) << off;
  EXPECT_TRUE(has(off.out, "24200     ? ") && !has(off.out, " N ")) << off;
  EXPECT_TRUE(has(off.err, "These peers do not answer: " + nodes_[1].address + ". The state of these bricks"))
      << off;
  EXPECT_TRUE(status("unsure"));
  // A second; more on a busy machine.
  for (const char* kind : {"detail", "clients", "tasks"}) {
    const Output output = ctl(nodes_[0], {"volume", "status", "vol", kind});
    EXPECT_EQ(output.code, 3) << output;
    EXPECT_TRUE(in_time(output.took, 4s)) << kind;
  }
}

// The bricks of the other volume are more than are asked at once, and their host is off.
TEST_F(MgmtStatusTest, Status_OneVolumeWithoutDaemon_WaitsForNoOther) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  std::vector<std::string> away = {"volume", "create", "away"};
  for (int i = 0; i < 40; ++i) away.push_back(spec(nodes_[1], "away" + std::to_string(i)));
  away.push_back("force");
  run(nodes_[0], away);
  run(nodes_[0], {"volume", "create", "vol", spec(nodes_[0], "vol-brick"), "force"});
  run(nodes_[0], {"volume", "start", "vol"});
  kill_node(nodes_[1]);
  std::vector<std::unique_ptr<SilentPort>> off;
  for (uint16_t i = 0; i < 40; ++i)
    off.push_back(std::make_unique<SilentPort>(nodes_[1].address.c_str(), static_cast<uint16_t>(24200 + i)));
  // Not by voldctl, which would wait for them.
  const Json start = {{"id", Id::random().uuid()}, {"op", "volume-start"}, {"volume", "away"}};
  ASSERT_TRUE(mgmt::http_call({nodes_[0].dir + "/run/voldmgmt.socket", "", 0, nullptr}, "POST", "/v1/commands",
                              start.dump(), 20'000));
  ASSERT_TRUE(eventually([&] {
    const Json kept = Json::parse(read_text(nodes_[0].state() + "/state.json"), nullptr, false);
    return kept.is_object() && kept.at("state").at("volumes").at("away").at("started") == true;
  }));
  for (Node& node : nodes_) kill_node(node);
  const Output status = ctl(nodes_[0], {"volume", "status", "vol"});
  EXPECT_TRUE(status.code == 3 && has(status.out, " Y ")) << status;
}

// There is neither a daemon nor its state.json, and less and less else.
TEST_F(MgmtStatusTest, Reads_NoStateJson_AnswerFromWhatIsLeft) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  ASSERT_TRUE(eventually([&] { return bricks_answer(nodes_[0], 0); }));
  const Node& node = nodes_[0];
  const std::string secret = run(node, {"volume", "secret", "vol"});
  run(node, {"webhook", "add", "http://127.0.0.1:1/"});
  ASSERT_TRUE(eventually([&] { return has(read_text(node.conf() + "/state.json"), "http://127.0.0.1:1/"); }));
  for (Node& each : nodes_) kill_node(each);
  const auto read = [&](std::vector<std::string> verb) {
    verb.push_back("--conf-dir=" + node.conf());
    return ctl(node, std::move(verb));
  };
  const std::string state = node.state() + "/state.json", copy = node.conf() + "/state.json";
  const std::pair<const char*, std::function<void()>> losses[] = {
      {"state.json is damaged", [&] { std::ofstream(state) << "{}"; }},
      {"its copy is gone too", [&] { fs::remove(copy); }},
      {"state.json is gone", [&] { fs::remove(state); }},
      {"the state directory is gone: its bricks' directories are left", [&] { fs::remove_all(node.state()); }},
      {"the bricks' flags are gone: a brick that runs is left", [&] { fs::remove_all(node.conf() + "/bricks"); }}};
  for (const auto& [what, lose] : losses) {
    SCOPED_TRACE(what);
    lose();
    const bool whole = fs::exists(copy);
    const std::pair<std::vector<std::string>, std::string> reads[] = {
        {{"volume", "info", "vol"}, "Status: Started"},
        {{"volume", "list"}, "vol\n"},
        {{"volume", "status"}, " Y "},
        {{"volume", "status", "vol", "clients"}, "connected : 0"},
        {{"volume", "get", "vol", "all"}, "client."},
        {{"volume", "map", "vol"}, "layouts"}};
    for (const auto& [verb, wanted] : reads) {
      const Output output = read(verb);
      EXPECT_EQ(output.code, 3) << output;
      EXPECT_TRUE(has(output.out, wanted)) << output;
      EXPECT_TRUE(has(output.err, "voldmgmt is not running on this server, and " + state)) << output;
      EXPECT_TRUE(whole ? has(output.err, "This output is based on the copy in " + copy)
                        : has(output.err, "based on the volume maps found on this server") &&
                              has(output.err, "volumes may be missing"))
          << output;
    }
    EXPECT_FALSE(has(read({"volume", "status"}).out, " ? ")) << "the other node's brick was asked too";
    EXPECT_EQ(read({"volume", "secret", "vol"}).out, secret);
    const Output other = read({"volume", "info", "other"});
    EXPECT_TRUE(other.code == 1 &&
                has(other.err, whole ? "other does not exist, as far as this server knows. voldmgmt is"
                                     : "has no volume map for other"))
        << other;
    for (const auto& [verb, wanted] : {std::pair{std::vector<std::string>{"peer", "status"}, nodes_[1].address},
                                       {{"pool", "list"}, nodes_[1].address},
                                       {{"webhook", "list"}, "http://127.0.0.1:1/"}}) {
      const Output peers = read(verb);
      EXPECT_TRUE(whole ? peers.code == 3 && has(peers.out, wanted)
                        : peers.code == 1 && has(peers.err, "do not contain this information"))
          << verb[0] << peers;
    }
  }
  ::kill(process_of_brick(node.brick("vol-brick")).value(), SIGKILL);
  Output none;
  EXPECT_TRUE(eventually([&] { return (none = read({"volume", "list"})).code == 1; }));
  EXPECT_TRUE(has(none.err, "Start voldmgmt, or run the command on another server")) << none;
}

}  // namespace
}  // namespace voldfs::test
