#include <gmock/gmock.h>

#include <cerrno>

#include "tests/lib/managed_volume.h"

// Access rules and secrets, from voldctl to a mount over TCP. That mount comes from 127.0.0.1, which has no brick.
namespace voldfs::test {
namespace {

class ManagedAccessFault : public ManagedVolume {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(ManagedVolume::SetUp());
    make_volume("vol");
    hand_out_secret("client");
    mnt_ = mount("vol", "transport=tcp,on-brick-down=error,secret=" + top_ + "/client");
    names_ = {name_on(0), name_on(1)};
  }
  std::string volume(const std::string& verb, std::vector<std::string> words = {}) {
    words.insert(words.begin(), {"volume", verb, "vol"});
    return run(nodes_[0], words);
  }
  void hand_out_secret(const std::string& file) {
    std::ofstream(top_ + "/" + file) << volume("secret");
    fs::permissions(top_ + "/" + file, fs::perms::owner_read | fs::perms::owner_write);
  }
  Output mount_with(const std::string& secret_file) {
    const fs::path where = top_ + "/trial";
    fs::create_directories(where);
    Output output = try_mount(nodes_[0].address + ":/vol", where,
                              access("vol", "trial-cache") + ",transport=tcp,secret=" + top_ + "/" + secret_file);
    if (output.code == 0) unmount(where);
    return output;
  }
  int create_error_on(size_t node) { return create_error(mnt_ / names_[node]); }
  bool becomes_writable() {
    return eventually([&] { return create_error_on(0) == 0 && create_error_on(1) == 0; });
  }
  bool comes_to_say(const std::string& verb, const std::string& word, const std::string& text) {
    return eventually([&] {
      return ctl(nodes_[0], {"volume", verb, "vol", word}).out.find(text) != std::string::npos;
    });
  }

  std::vector<std::string> names_;  // one on each brick
};

TEST_F(ManagedAccessFault, Rules_HoldWhenTheCommandReturns) {
  volume("set", {"features.read-only", "ON"});
  for (size_t node = 0; node < 2; ++node) EXPECT_EQ(create_error_on(node), EROFS);
  volume("reset", {"features.read-only"});
  for (size_t node = 0; node < 2; ++node) EXPECT_EQ(create_error_on(node), 0);

  volume("set", {"auth.allow", "127.0.9.*"});
  for (size_t node = 0; node < 2; ++node) EXPECT_NE(create_error_on(node), 0);
  EXPECT_THAT(mount_with("client").err, testing::HasSubstr("auth.allow"));
  volume("set", {"auth.allow", "127.0.0.0/8", "auth.reject", "127.0.0.1"});
  EXPECT_NE(mount_with("client").code, 0);
  volume("reset", {"all"});
  EXPECT_TRUE(becomes_writable());
}

TEST_F(ManagedAccessFault, Encryption_IsShownAdvisedAndRequired) {
  EXPECT_TRUE(comes_to_say("status", "clients", " yes\n"));
  EXPECT_THAT(ctl(nodes_[0], {"doctor"}).out, testing::HasSubstr("set vol transport.encryption required"));
  volume("set", {"client.ssl", "off"});
  EXPECT_TRUE(comes_to_say("status", "clients", " no\n"));
  const Output unasked =
      run_program({"voldctl", "--run-dir=" + nodes_[0].dir + "/run", "volume", "set", "vol", "server.ssl", "on"});
  EXPECT_THAT(unasked.err, testing::HasSubstr("nothing was changed"));
  volume("set", {"server.ssl", "on"});
  EXPECT_TRUE(becomes_writable());
  EXPECT_TRUE(eventually([&] { return volume("status", {"clients"}).find(" no\n") == std::string::npos; }));
  EXPECT_EQ(Json::parse(ctl(nodes_[0], {"doctor", "--json"}).out).at("advice"), Json::array());
}

TEST_F(ManagedAccessFault, Rotation_KeepsMountsWorking_AndOutlivesARestore) {
  hand_out_secret("leaked");
  run(nodes_[0], {"backup", top_ + "/backup"});
  std::ofstream held(mnt_ / "held");
  EXPECT_EQ(ctl(nodes_[0], {"volume", "rotate-secret", "vol", "--period=24"}).code, 2);
  volume("rotate-secret", {"--period=1h"});
  EXPECT_EQ(ctl(nodes_[1], {"volume", "rotate-secret", "vol"}).code, 1);
  EXPECT_EQ(mount_with("leaked").code, 0);
  EXPECT_TRUE(comes_to_say("rotate-secret", "status", "The mounts on 127.0.0.1 still use it"));
  hand_out_secret("client");
  EXPECT_TRUE(comes_to_say("rotate-secret", "status", "No mount uses it"));
  volume("rotate-secret", {"finish"});
  EXPECT_NE(mount_with("leaked").code, 0);
  held << "written";
  held.close();
  EXPECT_EQ(read_text(mnt_ / "held"), "written");
  run(nodes_[0], {"restore", top_ + "/backup"});
  EXPECT_EQ(volume("secret"), read_text(top_ + "/client"));
}

class ManagedAccessFaultSlow : public ManagedAccessFault {};

TEST_F(ManagedAccessFaultSlow, BrickWithoutItsDaemon_IsReported_AndFollowsLater) {
  volume("set", {"auth.allow", "127.*"});  // while all peers can confirm the format
  run(nodes_[0], {"peer", "set-role", nodes_[1].address, "standby"});
  run(nodes_[0], {"volume", "set", "vol", "user.after", "the change of voters"});
  kill_node(nodes_[1]);
  EXPECT_THAT(ctl(nodes_[0], {"volume", "rotate-secret", "vol"}).err, testing::HasSubstr("add `force`"));
  for (const Output& output : {ctl(nodes_[0], {"volume", "rotate-secret", "vol", "force"}),
                               ctl(nodes_[0], {"volume", "set", "vol", "auth.reject", "127.0.9.9"})}) {
    EXPECT_EQ(output.code, 3) << output;
    EXPECT_THAT(output.err,
                testing::HasSubstr(spec(nodes_[1], "vol-brick") + ": voldmgmt on its server does not respond"));
  }
  const Output status = ctl(nodes_[0], {"volume", "rotate-secret", "vol", "status"});
  EXPECT_THAT(status.out, testing::HasSubstr("may still be valid"));
  EXPECT_THAT(status.err, testing::Not(testing::HasSubstr("state of these bricks is unknown")));
  EXPECT_EQ(ctl(nodes_[0], {"volume", "rotate-secret", "vol", "finish"}).code, 3);
  start_node(nodes_[1]);
  hand_out_secret("client");
  EXPECT_TRUE(becomes_writable());
}

TEST_F(ManagedAccessFaultSlow, Period_EndsWithoutManagement) {
  const std::string previous = volume("secret").substr(0, 64);
  volume("rotate-secret", {"--period=3s"});
  hand_out_secret("new");
  for (Node& node : nodes_) kill_node(node);
  EXPECT_THAT(ctl(nodes_[0], {"get-state"}).out, testing::Not(testing::HasSubstr(previous)));
  EXPECT_TRUE(comes_to_say("rotate-secret", "status", "accepts only its current secret"));
  EXPECT_NE(mount_with("client").code, 0);
  EXPECT_EQ(mount_with("new").code, 0);
}

TEST_F(ManagedAccessFaultSlow, OldBackup_OfADeletedOrLostVolume_KeepsTheBricksSecret) {
  unmount(mnt_);
  run(nodes_[0], {"backup", top_ + "/backup"});
  volume("rotate-secret", {"--period=0"});
  const std::string rotated = volume("secret");
  volume("stop");
  volume("delete");
  run(nodes_[0], {"restore", top_ + "/backup"});
  EXPECT_EQ(volume("secret"), rotated);
  for (Node& node : nodes_) kill_node(node);
  reinstall(nodes_[0]);
  run(nodes_[0], {"restore", top_ + "/backup", "--as=" + nodes_[0].address});
  EXPECT_EQ(volume("secret"), rotated);
}

TEST_F(ManagedAccessFaultSlow, MountOnANode_FollowsARotationAfterARename) {
  mnt_ = mount("vol", "transport=tcp,on-brick-down=error");
  volume("rename", {"other"});
  run(nodes_[0], {"volume", "rotate-secret", "other", "--period=0"});
  EXPECT_TRUE(becomes_writable());
}

}  // namespace
}  // namespace voldfs::test
