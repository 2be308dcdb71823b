#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/xattr.h>

#include "brick/base/disk/brick_processes.h"
#include "tests/lib/loopback.h"
#include "tests/lib/mgmt_nodes.h"

// `voldctl doctor`, a fault at a time: what it finds, under which head, and what it says would mend it. What else it
// finds: mgmt_status_test.cc.

namespace voldfs {
namespace {

using namespace test;
using testing::AllOf;
using testing::HasSubstr;

class DoctorTest : public MgmtNodes {
 protected:
  ~DoctorTest() override { ::umount2(brick().c_str(), MNT_DETACH); }

  std::string brick() const { return top_ + "/2/vol-brick"; }

  // "AREA: WHAT -> MEND", a line each.
  static std::string findings(const Node& node) {
    const Json report = ctl(node, {"doctor", "--json", "--conf-dir=" + node.conf()}).json();
    std::string text;
    for (const Json& each : report.value("findings", Json::array()))
      text += each.at("area").get<std::string>() + ": " + each.at("what").get<std::string>() + " -> " +
              each.at("mend").get<std::string>() + "\n";
    return text;
  }

  // A volume that is started, whose brick has been made and is down, and no daemon that would bring it up.
  void make_quiet_brick() {
    ASSERT_NO_FATAL_FAILURE(add_nodes(1));
    create_volume("vol");
    run(nodes_[0], {"volume", "start", "vol"});
    // The doctor goes by state.json, which is to know that the brick has been made.
    ASSERT_TRUE(eventually(
        [&] { return read_text(nodes_[0].state() + "/state.json").find("\"ready\":[\"") != std::string::npos; }));
    kill_node(nodes_[0]);
    const auto server = process_of_brick(brick());
    ASSERT_TRUE(server);
    ::kill(*server, SIGKILL);
    ASSERT_TRUE(eventually([&] { return !process_of_brick(brick()); }));
    ASSERT_THAT(findings(nodes_[0]), AllOf(HasSubstr("bricks: "), HasSubstr("no voldbrick process is running for it")));
  }
};

TEST_F(DoctorTest, Ports_TakenOrOfOutgoingConnections) {
  ASSERT_NO_FATAL_FAILURE(make_quiet_brick());
  EXPECT_THAT(findings(nodes_[0]), testing::Not(HasSubstr("ports: ")));
  {
    // At another address it is in nobody's way.
    const SilentPort elsewhere("127.0.0.9", 24200);
    EXPECT_THAT(findings(nodes_[0]), testing::Not(HasSubstr("ports: ")));
    const SilentPort other("127.0.0.2", 24200);
    EXPECT_THAT(findings(nodes_[0]),
                AllOf(HasSubstr("ports: Brick 127.0.0.2:" + brick()),
                      HasSubstr("another program listens on its port 24200. -> Find the program with ss -ltnp")));
  }
  const std::string range = "/proc/sys/net/ipv4/ip_local_port_range", before = read_text(range);  // the sandbox's own
  std::ofstream(range) << "20000 60000";
  EXPECT_THAT(
      findings(nodes_[0]),
      HasSubstr("its port 24200 is in the range that the kernel uses for outgoing connections (20000 to 60000)"));
  const std::string reserved = "/proc/sys/net/ipv4/ip_local_reserved_ports";
  for (const char* ports : {"24200", "23000,24100-24300"}) {
    std::ofstream(reserved) << ports;
    EXPECT_THAT(findings(nodes_[0]), testing::Not(HasSubstr("outgoing connections"))) << ports;
  }
  std::ofstream(reserved) << "242,24201-24300\n";
  EXPECT_THAT(findings(nodes_[0]), HasSubstr("outgoing connections"));
  std::ofstream(range) << before;
}

TEST_F(DoctorTest, Attributes_NotSupportedOrLost) {
  ASSERT_NO_FATAL_FAILURE(make_quiet_brick());
  EXPECT_THAT(findings(nodes_[0]), testing::Not(HasSubstr("attributes: ")));
  char id[16];
  ASSERT_EQ(::getxattr(brick().c_str(), "trusted.voldfs.id", id, sizeof id), 16);
  // Who may not see them does not miss them.
  const Node& node = nodes_[0];
  const Output unseeing = shell("setpriv --bounding-set=-sys_admin voldctl --run-dir=" + node.dir +
                                "/run --state-dir=" + node.state() + " --conf-dir=" + node.conf() + " doctor");
  EXPECT_THAT(unseeing.out,
              HasSubstr("the extended attributes of its top directory cannot be read without CAP_SYS_ADMIN"));
  ASSERT_EQ(run_program({"voldbrick", "--unprotect", "--path=" + brick()}).code, 0);
  ASSERT_EQ(::removexattr(brick().c_str(), "trusted.voldfs.id"), 0);
  EXPECT_THAT(findings(nodes_[0]),
              AllOf(HasSubstr("attributes: "), HasSubstr("its top directory has lost its extended attributes"),
                    HasSubstr("rsync -aHAX")));
  ASSERT_EQ(::setxattr(brick().c_str(), "trusted.voldfs.id", id, sizeof id, 0), 0);
  // Copied to a file system that has none.
  const std::string disk = top_ + "/disk";
  fs::create_directories(disk);
  ASSERT_EQ(::mount("ramfs", disk.c_str(), "ramfs", 0, nullptr), 0);
  fs::create_directories(disk + "/.voldfs");
  for (const char* file : {"brick.json", "map.json", "lock"})
    fs::copy_file(brick() + "/.voldfs/" + file, disk + "/.voldfs/" + file);
  ASSERT_EQ(::mount(disk.c_str(), brick().c_str(), nullptr, MS_MOVE, nullptr), 0);
  EXPECT_THAT(findings(nodes_[0]), AllOf(HasSubstr("attributes: "),
                                         HasSubstr("does not support trusted.* extended attributes. -> Use ext4")));
}

TEST_F(DoctorTest, Inodes_RunLow_ItSaysWhatHelps) {
  ASSERT_NO_FATAL_FAILURE(make_quiet_brick());
  const std::string identity = read_text(brick() + "/.voldfs/brick.json");
  ASSERT_EQ(::mount("tmpfs", brick().c_str(), "tmpfs", 0, "nr_inodes=100"), 0);
  fs::create_directory(brick() + "/.voldfs");
  std::ofstream(brick() + "/.voldfs/brick.json") << identity;
  EXPECT_THAT(findings(nodes_[0]), testing::Not(HasSubstr("inodes")));
  for (int i = 0; i < 89; ++i) fs::create_directory(brick() + "/" + std::to_string(i));
  EXPECT_THAT(findings(nodes_[0]),
              AllOf(HasSubstr("10 % of its inodes"), HasSubstr("ENOSPC"), HasSubstr("set-weight")));
}

TEST_F(DoctorTest, Locks_HeldByAnotherProgram) {
  ASSERT_NO_FATAL_FAILURE(make_quiet_brick());
  const pid_t holder = spawn({"/usr/bin/flock", "--no-fork", brick() + "/.voldfs/lock", "/usr/bin/sleep", "1000"},
                             "/dev/null", "/dev/null");
  ASSERT_TRUE(eventually([&] { return process_of_brick(brick()) == holder; }));
  EXPECT_THAT(findings(nodes_[0]),
              AllOf(HasSubstr("locks: "), HasSubstr("its lock is held by process " + std::to_string(holder)),
                    HasSubstr("which is not a voldbrick. -> Terminate that process")));
  ::kill(holder, SIGKILL);
  ::waitpid(holder, nullptr, 0);
  EXPECT_THAT(findings(nodes_[0]), testing::Not(HasSubstr("locks: ")));
}

// A firewall that knows of one port alone.
TEST_F(DoctorTest, Peers_PortOfTheLogIsClosed_ProbeSaysItToo) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  const Output closed = shell(
      "ip rule add pref 5 ipproto tcp dport 24106 prohibit && ip rule add pref 10 table local && ip rule del pref 0");
  ASSERT_EQ(closed.code, 0) << closed;
  const Output probe = ctl(nodes_[0], {"peer", "probe", nodes_[1].address});
  EXPECT_EQ(probe.code, 3) << probe;
  EXPECT_THAT(probe.err, HasSubstr("Check that its port 24106 is reachable"));
  EXPECT_THAT(findings(nodes_[0]),
              AllOf(HasSubstr("peers: Port 24106 of server 127.0.0.3 (127.0.0.3), which replicates the cluster "
                              "state, is not reachable from this server, although port 24107 is. "
                              "-> Open port 24106"),
                    HasSubstr("peers: This server has not received the cluster state yet. -> ")));
  ASSERT_EQ(shell("ip rule del pref 5").code, 0);
  EXPECT_TRUE(eventually([&] { return findings(nodes_[0]).empty(); })) << findings(nodes_[0]);
}

// A firewall that lets clients in, and the management.
TEST_F(DoctorTest, Ports_OfAnotherNodesBrickIsClosed) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  EXPECT_THAT(findings(nodes_[0]), testing::Not(HasSubstr("ports: ")));
  const Output closed = shell(
      "ip rule add pref 5 ipproto tcp dport 24200 prohibit && ip rule add pref 10 table local && ip rule del pref 0");
  ASSERT_EQ(closed.code, 0) << closed;
  EXPECT_THAT(findings(nodes_[0]),
              HasSubstr("ports: Port 24200 of server 127.0.0.3, which serves the brick " +
                        nodes_[1].brick("vol-brick") + ", is not reachable from this server. -> Open the brick ports"));
  ASSERT_EQ(shell("ip rule del pref 5").code, 0);
  EXPECT_THAT(findings(nodes_[0]), testing::Not(HasSubstr("ports: ")));
}

// The other node's program has another version written in it.
TEST_F(DoctorTest, Versions_OfTwoNodesDiffer) {
  const std::string version = shell("voldctl --version").out.substr(std::strlen("voldctl "));
  const std::string ours = version.substr(0, version.find('\n')), theirs = "9" + ours.substr(1);
  wrap_ = [&](const Node& node) -> std::vector<std::string> {
    if (nodes_.empty()) return {};
    std::string program = read_text(programs() / "voldmgmt");
    for (size_t at = 0; (at = program.find(ours + '\0', at)) != std::string::npos;)
      program.replace(at, ours.size(), theirs);
    std::ofstream(node.dir + "/voldmgmt", std::ios::binary) << program;
    fs::permissions(node.dir + "/voldmgmt", fs::perms::owner_all);
    return {"/bin/sh", "-c", "shift; exec " + node.dir + "/voldmgmt \"$@\"", "sh"};
  };
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  EXPECT_THAT(findings(nodes_[0]),
              HasSubstr("versions: Server " + nodes_[1].address + " runs voldfs " + theirs + ", but this server runs " +
                        ours + ". -> Update all servers to the same version, one at a time."));
}

}  // namespace
}  // namespace voldfs
