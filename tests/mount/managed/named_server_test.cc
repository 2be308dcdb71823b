#include <gmock/gmock.h>

#include "tests/lib/managed_volume.h"

// Which volume SERVER:/VOLUME is, and servers with IPv6 addresses.
namespace voldfs::test {
namespace {

class NamedServer : public ManagedVolume {
 protected:
  void SetUp() override {
    where_ = top_ + "/where";
    fs::create_directory(where_);
  }
  void TearDown() override {
    fs::remove_all("/var/lib/voldfs");
    fs::remove_all("/etc/voldfs");
  }

  // Starts a volume "vol" on the brick, with one file that names it.
  static void start_volume(const Node& node, const std::string& host, const std::string& mark) {
    fs::create_directory(node.brick("b"));
    std::ofstream(node.brick("b") + "/mark") << mark;
    run(node, {"volume", "create", "vol", host + ":" + node.brick("b"), "force"});
    run(node, {"volume", "start", "vol"});
  }

  // The mark of the volume that gets mounted, or the message.
  std::string mounted(const std::string& source, const std::string& options = "") {
    const Output output = try_mount("'" + source + "'", where_, "'rw," + options + "'");
    if (output.code != 0) return output.err;
    std::string mark = read_text(where_ / "mark");
    unmount(where_);
    return mark;
  }

  void add_ipv6_node(const std::string& name, const std::string& address) {
    Node node;
    node.address = "[" + address + "]";
    node.dir = top_ + "/" + name;
    node.wrapper = {"/bin/sh", "-c", "exec \"$@\" --name=" + name, "sh"};
    fs::create_directories(node.conf());
    std::ofstream(node.conf() + "/secret") << std::string(64, 'a') << "\n";
    fs::permissions(node.conf() + "/secret", fs::perms::owner_read | fs::perms::owner_write);
    ASSERT_EQ(shell("ip -6 address replace " + address + "/128 dev lo nodad").code, 0);
    nodes_.push_back(node);
    start_node(nodes_.back());
  }

  fs::path where_;
};

TEST_F(NamedServer, TwoClustersHaveAVolumeOfOneName_TheNamedOneIsMounted) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const Node &own = nodes_[0], &peer = nodes_[1], &other = nodes_[2];
  start_volume(own, own.address, "own");
  start_volume(other, other.address, "other");
  fs::create_directory_symlink(own.state(), "/var/lib/voldfs");  // this machine is the first node
  ASSERT_TRUE(eventually([&] { return read_text(own.state() + "/state.json").find("\"vol\"") != std::string::npos; }));

  EXPECT_THAT(mounted(other.address + ":/vol"), testing::HasSubstr("use a different secret"));
  EXPECT_THAT(mounted("127.0.0.62:/vol"), testing::HasSubstr("cannot get the configuration"));
  EXPECT_EQ(mounted("127.0.0.62:/vol", "backup-volfile-servers=" + own.address), "own");

  fs::create_directories("/etc/voldfs/secrets");
  fs::copy_file(other.state() + "/maps/vol.json.secret", "/etc/voldfs/secrets/vol");
  EXPECT_EQ(mounted(other.address + ":/vol"), "other");
  // The cache has the other cluster's map now.
  EXPECT_THAT(mounted("127.0.0.62:/vol"), testing::HasSubstr("cannot get the configuration"));
  for (const std::string& server : {std::string("localhost"), std::string("[::1]"), own.address, peer.address})
    EXPECT_EQ(mounted(server + ":vol"), "own") << server;
  EXPECT_EQ(mounted(other.address + ":/vol"), "other");

  const Output relative = shell("cd " + top_ + " && voldfs " + other.address +
                                ":/vol where -o log-file=log,map-cache=new/cache/ && umount where");
  EXPECT_EQ(relative.code, 0) << relative;
  EXPECT_TRUE(fs::exists(top_ + "/new/cache/vol.json"));
}

TEST_F(NamedServer, PeerWithoutABrick_GivesTheMapToHoldersOfTheSecret) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  const Node &peer = nodes_[0], &holder = nodes_[1];
  start_volume(holder, holder.address, "own");
  const std::string source = peer.address + ":/vol", secret = top_ + "/secret";
  run(peer, {"volume", "set", "vol", "transport.encryption", "required"});
  std::ofstream(secret) << run(peer, {"volume", "secret", "vol"});
  fs::permissions(secret, fs::perms::owner_read);
  int caches = 0;
  const auto fresh = [&] { return "secret=" + secret + ",map-cache=" + top_ + "/cache" + std::to_string(++caches); };
  EXPECT_EQ(mounted(source, fresh()), "own");

  run(peer, {"volume", "create", "other", spec(peer, "other"), "force"});
  run(peer, {"volume", "start", "other"});
  run(peer, {"volume", "rotate-secret", "vol", "--period=1h"});
  EXPECT_EQ(mounted(source, fresh()), "own");
  EXPECT_THAT(mounted(peer.address + ":/other", fresh()), testing::HasSubstr("cannot get the configuration"));

  run(peer, {"volume", "stop", "vol"});
  EXPECT_THAT(mounted(source, fresh()), testing::HasSubstr("is stopped"));
  run(peer, {"volume", "rotate-secret", "vol", "finish"});
  EXPECT_THAT(mounted(source, fresh()), testing::HasSubstr("cannot get the configuration"));
}

TEST_F(NamedServer, DefaultPortOfGlusterfs_StandsForTheMapPort) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  start_volume(nodes_[0], nodes_[0].address, "own");
  const std::string source = nodes_[0].address + ":/vol";
  EXPECT_THAT(mounted(source, access("vol", "cache") + ",server-port=24008"), testing::HasSubstr("(port 24008)"));
  EXPECT_EQ(mounted(source, access("vol", "cache") + ",server-port=24007"), "own");
}

TEST_F(NamedServer, Ipv6Cluster_TakesEachSpellingOfAnAddress) {
  if (!fs::exists("/proc/net/if_inet6")) GTEST_SKIP() << "the kernel has no IPv6";
  ASSERT_NO_FATAL_FAILURE(add_ipv6_node("one", "fd00:6::a"));
  ASSERT_NO_FATAL_FAILURE(add_ipv6_node("two", "fd00:6::b"));
  const Node &one = nodes_[0], &two = nodes_[1];
  run(one, {"peer", "probe", "FD00:6:0::B"});
  EXPECT_THAT(run(one, {"peer", "probe", "[fd00:6::b]:24107"}), testing::HasSubstr("already a peer"));
  run(one, {"peer", "set-address", "[fd00:6::b]", "[FD00:6::B]"});
  EXPECT_THAT(ctl(one, {"peer", "status"}).out, testing::HasSubstr("Address: fd00:6::b\n"));
  start_volume(two, "[fd00:6:0::b]", "six");
  EXPECT_THAT(run(one, {"--remote-host=[fd00:6::b]", "--conf-dir=" + one.conf(), "volume", "list"}),
              testing::HasSubstr("vol"));

  int caches = 0;
  const auto fresh = [&] { return access("vol", "cache" + std::to_string(++caches)); };
  for (const char* source : {"fd00:6::b:/vol", "[FD00:6::B]:vol", "fd00:6::a,[fd00:6::b]:/vol"})
    EXPECT_EQ(mounted(source, fresh() + ",transport=tcp"), "six") << source;
  for (const char* backups : {"fd00:6::b", "[::1]:[fd00:6::b]"})
    EXPECT_EQ(mounted("[fd00:6::a]:/vol", fresh() + ",backup-volfile-servers=" + backups), "six") << backups;

  run(one, {"volume", "stop", "vol"});
  run(one, {"volume", "delete", "vol"});
  run(one, {"peer", "detach", "[FD00:6::B]"});
}

}  // namespace
}  // namespace voldfs::test
