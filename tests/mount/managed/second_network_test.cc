#include <fmt/format.h>
#include <gmock/gmock.h>
#include <sys/mount.h>

#include <csignal>

#include "tests/lib/hosts.h"
#include "tests/lib/mgmt_nodes.h"
#include "tests/lib/mount.h"

// Servers with a storage network of their own, and a client that knows their names under other addresses.
namespace voldfs::test {
namespace {

// The test's own network namespace is the client. Its packets to the storage network vanish without an answer.
class SecondNetworkFault : public MgmtNodes {
 protected:
  void TearDown() override {
    ::umount2(mnt_.c_str(), MNT_DETACH);
    fs::remove("/var/lib/voldfs");
    must("ip link delete front; for n in 0 1 2; do ip link delete front$n || true; done");
  }

  static void must(const std::string& script) {
    const Output output = shell("set -e; " + script);
    EXPECT_EQ(output.code, 0) << script << "\n" << output;
  }
  static std::string front(size_t server) { return fmt::format("203.0.113.{}", server + 1); }
  std::string on(size_t server) const { return "nsenter --net=" + hosts_.namespace_file(server) + " "; }

  void add_servers(size_t count) {
    must(
        "ip link add front type veth peer name void; ip link set front up arp off; ip link set void up;"
        "ip address add 203.0.113.99/32 dev front; ip route add 192.0.2.0/24 dev front;"
        "rm -f /etc/hosts; echo 127.0.0.1 localhost >/etc/hosts; mkdir " +
        mnt_);
    for (size_t i = 0; i < count; ++i) {
      must(fmt::format(
          "ip link add front{0} type veth peer name front netns {1};"
          "ip link set front{0} gso_max_segs 1 up; {3} ip link set front gso_max_segs 1 up;"
          "ip address add 203.0.113.99 peer {2} dev front{0}; ip route replace {2} dev front{0} congctl cubic;"
          "{3} ip address add {2} peer 203.0.113.99 dev front;"
          "{3} ip route replace 203.0.113.99 dev front congctl cubic; echo {2} server{0} >>/etc/hosts",
          i, hosts_.namespace_file(i), front(i), on(i)));
      Node& node = nodes_.emplace_back();
      node.address = Hosts::address(i);
      node.dir = fmt::format("{}/{}", top_, i);
      node.wrapper = {"/bin/sh", "-c", fmt::format("exec {} \"$@\" --name=server{}", on(i), i), "sh"};
      must(fmt::format("umask 077; mkdir -p {0}; echo {1} >{0}/secret", node.conf(), std::string(64, 'a')));
      ASSERT_NO_FATAL_FAILURE(start_node(node));
      if (i == 0) continue;
      must(fmt::format("{0} voldctl --run-dir={1}/run --state-dir={1}/var peer probe {2} || test $? = 3", on(0),
                       nodes_[0].dir, node.address));
    }
  }

  void start_volume(std::vector<std::string> words, const std::string& allowed = "203.0.113.99") {
    words.insert(words.begin(), {"volume", "create", "vol"});
    words.emplace_back("force");
    run(nodes_[0], words);
    run(nodes_[0], {"volume", "set", "vol", "transport.encryption", "required"});
    run(nodes_[0], {"volume", "set", "vol", "auth.allow", allowed});
    run(nodes_[0], {"volume", "start", "vol"});
    ASSERT_TRUE(eventually([&] { return fs::exists(secret()); }));
  }

  Output mount_from(const std::string& server, const std::string& prefix = "") const {
    return shell(fmt::format("{0} mount.voldfs {1}:/vol {2} -o secret={3},map-cache={2}.cache,log-file={2}.log,{4}",
                             prefix, server, mnt_, secret(), mount_options("transport=tcp")));
  }
  std::string secret() const { return nodes_[0].state() + "/maps/vol.json.secret"; }
  std::string brick_on(size_t server) const { return spec(nodes_[server], "b"); }
  void write_files() const { must("cd " + mnt_ + "; for n in $(seq 40); do echo line >>f$n; done"); }

  Hosts hosts_{3};
  const std::string mnt_ = top_ + "/mnt";
};

TEST_F(SecondNetworkFault, PlainVolume_IsMountedThroughAPeerWithoutABrick) {
  ASSERT_NO_FATAL_FAILURE(add_servers(3));
  start_volume({brick_on(1), brick_on(2)});
  const Output mounted = mount_from("server0");
  ASSERT_EQ(mounted.code, 0) << mounted;
  write_files();
  must(fmt::format("ls {}/f* {}/f*", nodes_[1].brick("b"), nodes_[2].brick("b")));
  EXPECT_THAT(shell(on(1) + "ss -Hltn").out, testing::Not(testing::ContainsRegex("(0\\.0|]|\\*):2410[67]")));
  must("grep -qx -e --undefok=all_addresses " + nodes_[1].conf() + "/bricks/*.conf");  // for an older voldbrick
}

TEST_F(SecondNetworkFault, ReplicatedVolume_FailsOverWithoutManagement) {
  ASSERT_NO_FATAL_FAILURE(add_servers(3));
  start_volume({"replica", "3", brick_on(0), brick_on(1), brick_on(2)});
  ASSERT_TRUE(eventually([&] { return ctl(nodes_[0], {"volume", "ok-to-stop", "server0"}).code == 0; }, 60s));
  for (Node& node : nodes_) kill_node(node);
  const Output mounted = mount_from("server1");
  ASSERT_EQ(mounted.code, 0) << mounted;
  write_files();
  const pid_t founder = brick_pid(nodes_[0].brick("b"));
  ASSERT_NE(founder, 0);
  ::kill(founder, SIGKILL);
  write_files();
  EXPECT_EQ(read_text(mnt_ + "/f1"), "line\nline\n");
}

TEST_F(SecondNetworkFault, AccessList_Holds) {
  ASSERT_NO_FATAL_FAILURE(add_servers(1));
  start_volume({brick_on(0)}, "192.0.2.*");
  must("sed -i /server0/d /etc/hosts");  // the only server needs no name
  EXPECT_THAT(mount_from(front(0)).err, testing::HasSubstr("auth.allow"));
}

TEST_F(SecondNetworkFault, AllAddressesOff_NothingListensThere) {
  add_flag("--all_addresses=false");
  ASSERT_NO_FATAL_FAILURE(add_servers(1));
  start_volume({brick_on(0)});
  EXPECT_THAT(mount_from("server0").err, testing::HasSubstr("Connection refused"));
  EXPECT_EQ(shell(on(0) + "ss -Hltn | grep -vF " + Hosts::address(0)).out, "");
}

TEST_F(SecondNetworkFault, LocalhostWithBricksOfAnotherVolume_MountsFromTheNodesCopy) {
  ASSERT_NO_FATAL_FAILURE(add_servers(2));
  start_volume({brick_on(1)}, "*");
  run(nodes_[0], {"volume", "create", "other", brick_on(0), "force"});
  run(nodes_[0], {"volume", "start", "other"});
  kill_node(nodes_[0]);
  fs::remove_all("/var/lib/voldfs");
  fs::create_directory_symlink(nodes_[0].state(), "/var/lib/voldfs");
  const Output mounted = mount_from("localhost", on(0));
  EXPECT_EQ(mounted.code, 0) << mounted;
}

}  // namespace
}  // namespace voldfs::test
