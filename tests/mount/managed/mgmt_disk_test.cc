#include <gmock/gmock.h>
#include <sys/wait.h>

#include <csignal>

#include "mgmt/net/http.h"
#include "tests/lib/mgmt_nodes.h"

// The disk under a node's state: full, failing, or without what was not flushed.

namespace voldfs {
namespace {

using namespace test;

class MgmtDiskFault : public MgmtNodes {
 protected:
  ~MgmtDiskFault() override {
    for (Node& node : nodes_) kill_node(node);
    for (const std::string& mounted : mounts_) static_cast<void>(shell("umount -l " + mounted));
  }

  // Node `n` gets a file system of its own for its state, before it is started.
  void give_tmpfs(size_t n, const std::string& size) {
    give(n, [size](const Node& node) { return "mount -t tmpfs -o size=" + size + " tmpfs " + node.state(); });
  }
  // An ext4 in a file: the file is what a disk has on it when the power goes. Nothing is written behind but what is
  // flushed.
  void give_disk(size_t n) {
    give(n, [](const Node& node) {
      const std::string image = node.dir + "/disk.img";
      return "truncate -s 48M " + image + " && mkfs.ext4 -q -E lazy_itable_init=0 " + image +
             " && mount -o loop,commit=300 " + image + " " + node.state();
    });
  }

  // One that answers every write of a block that was not written before with EIO, from fill(under()) on: a loop device
  // whose file has no room.
  void give_failing_disk(size_t n) {
    ASSERT_EQ(shell("mkdir -p " + under() + " && mount -t tmpfs -o size=24m tmpfs " + under()).code, 0);
    mounts_.push_back(under());
    give(n, [image = under() + "/disk.img"](const Node& node) {
      return "truncate -s 512M " + image + " && mkfs.ext4 -q -O ^has_journal -E lazy_itable_init=1,nodiscard " + image +
             " && mount -o loop,errors=continue " + image + " " + node.state();
    });
  }
  std::string under() const { return top_ + "/under"; }

  static void fill(const std::string& directory) {
    std::ofstream file(directory + "/filler", std::ios::binary);
    const std::string block(65536, 'x');
    while (file.write(block.data(), static_cast<std::streamsize>(block.size())).flush()) {
    }
  }
  // More at once than the log has set aside for itself.
  static Output set_much(const Node& node) {
    std::vector<std::string> much = {"volume", "set", "vol"};
    for (int i = 0; i < 50; ++i) much.insert(much.end(), {"user." + std::to_string(i), std::string(4000, 'y')});
    return ctl(node, much);
  }
  Output set(const Node& node, const std::string& value) {
    return ctl(node, {"volume", "set", "vol", "user.x", value});
  }
  bool has(const Node& node, const std::string& value) {
    return ctl(node, {"volume", "get", "vol", "user.x"}).out.find(value) != std::string::npos;
  }

  std::vector<std::string> mounts_;

 private:
  void give(size_t n, std::function<std::string(const Node&)> line) {
    wrap_ = [this, n, line = std::move(line)](const Node& node) {
      if (nodes_.size() == n) {
        fs::create_directories(node.state());
        const Output made = shell(line(node));
        EXPECT_EQ(made.code, 0) << made;
        mounts_.insert(mounts_.begin(), node.state());  // before what it is on
      }
      return std::vector<std::string>{};
    };
  }
};

TEST_F(MgmtDiskFault, Full_ChangesAreRefusedInWordsAndGoOnWhenThereIsRoom) {
  give_tmpfs(0, "16m");
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  fill(nodes_[0].state());
  // What the log has set aside it still uses; then it refuses, and says why. It neither hangs nor ends.
  Output refused;
  ASSERT_TRUE(eventually([&] { return (refused = set_much(nodes_[0])).code == 1; }, 60s));
  EXPECT_NE(refused.err.find("is full"), std::string::npos) << refused;
  EXPECT_NE(refused.err.find("Nothing was changed"), std::string::npos) << refused;
  EXPECT_EQ(run(nodes_[0], {"volume", "list"}), "vol\n");
  EXPECT_NE(ctl(nodes_[0], {"doctor", "--conf-dir=" + nodes_[0].dir + "/etc"}).out.find("nearly full"),
            std::string::npos);
  fs::remove(nodes_[0].state() + "/filler");
  Output last;
  EXPECT_TRUE(eventually([&] { return (last = set(nodes_[0], "after")).code == 0; })) << last;
  EXPECT_TRUE(has(nodes_[0], "after"));
  EXPECT_FALSE(ended(nodes_[0]));
}

TEST_F(MgmtDiskFault, FullWhenAPeerIsToGetItsVote_GoesOnWhenThereIsRoom) {
  with_fault_points();
  give_tmpfs(0, "16m");
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  Node& leader = nodes_[0];
  arm(leader, "members.assign");
  const pid_t probe = spawn({programs() / "voldctl", "--run-dir=" + leader.dir + "/run",
                             "--state-dir=" + leader.state(), "peer", "probe", nodes_[1].address},
                            "/dev/null", "/dev/null");
  EXPECT_TRUE(eventually([&] { return ended(leader); }));
  ::kill(probe, SIGKILL);
  ::waitpid(probe, nullptr, 0);

  // A clean end gives back the segments that the log has set aside. The spare room is too little for a new one.
  cut(leader, nodes_[1]);
  ASSERT_NO_FATAL_FAILURE(start_node(leader));
  ASSERT_TRUE(leader.pid != 0 && ::kill(leader.pid, SIGTERM) == 0);
  ASSERT_TRUE(eventually([&] { return ended(leader); }));
  std::ofstream(leader.state() + "/spare") << std::string(200 << 10, 'x');
  fill(leader.state());
  fs::remove(leader.state() + "/spare");
  mend(leader, nodes_[1]);

  ASSERT_NO_FATAL_FAILURE(start_node(leader));
  // The peer gets the log. It may show no state before the leader has room to commit the last entry.
  EXPECT_TRUE(eventually([&] {
    const auto metrics =
        mgmt::http_call({nodes_[1].dir + "/run/voldmgmt.socket", "", 0, nullptr}, "GET", "/metrics", "", 20'000);
    return metrics && testing::Value(metrics->body, testing::ContainsRegex("voldfs_mgmt_log_applied_index [1-9]"));
  }));
  fs::remove(leader.state() + "/filler");
  EXPECT_TRUE(eventually([&] { return ctl(nodes_[1], {"peer", "status"}).out.find("Peers: 1") != std::string::npos; }));
  EXPECT_TRUE(eventually([&] { return ctl(leader, {"peer", "probe", nodes_[1].address}).code == 0; }));
  EXPECT_FALSE(ended(leader));
}

// Of two, both must have room: it is the other one's disk that is named, also by the one that leads.
TEST_F(MgmtDiskFault, FullOnOneOfTwo_RefusalNamesIt) {
  give_tmpfs(1, "16m");
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  fill(nodes_[1].state());
  Output refused;
  ASSERT_TRUE(eventually([&] { return (refused = set_much(nodes_[0])).code == 1; }, 60s));
  EXPECT_NE(refused.err.find(" is full on " + nodes_[1].address + ". Free some space there."), std::string::npos)
      << refused;
  fs::remove(nodes_[1].state() + "/filler");
  EXPECT_TRUE(eventually([&] { return set(nodes_[0], "after").code == 0; }));
}

TEST_F(MgmtDiskFault, FullOnOneOfThree_TheOthersGoOnAndItCatchesUp) {
  give_tmpfs(2, "16m");
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  create_volume("vol");
  fill(nodes_[2].state());
  Output last;
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(eventually([&] {
      return (last = set(nodes_[0], std::to_string(i) + std::string(4000, 'z'))).code == 0;
    })) << i
        << last;
  }
  fs::remove(nodes_[2].state() + "/filler");
  EXPECT_TRUE(eventually([&] { return has(nodes_[2], "19z"); }));
  EXPECT_FALSE(ended(nodes_[2]));
}

// The node restarts between the creation of a volume and its first start, and a disk is not mounted.
class BrickDiskFault : public MgmtDiskFault, public testing::WithParamInterface<bool> {
 protected:
  BrickDiskFault() { with_fault_points(); }
};
INSTANTIATE_TEST_SUITE_P(Killed, BrickDiskFault, testing::Bool(), [](const auto& info) {
  return std::string(info.param ? "BeforeItHasDoneAnythingForTheVolume" : "Later");
});

TEST_P(BrickDiskFault, AwayAtTheFirstStart_NothingIsMadeInItsPlace) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  Node& node = nodes_[0];
  const std::string disk = node.dir + "/disk", mount_disk = "mount -t tmpfs tmpfs " + disk;
  fs::create_directories(disk);
  mounts_.push_back(disk);
  ASSERT_EQ(shell(mount_disk).code, 0);
  if (GetParam()) arm(node, "apply.begin");
  const Output created = ctl(node, {"volume", "create", "vol", spec(node, "disk/brick"), "force"});
  ASSERT_TRUE(GetParam() ? eventually([&] { return ended(node); }) : created.code == 0) << created;
  ASSERT_TRUE(GetParam() || eventually([&] { return fs::exists(node.state() + "/maps/vol.json"); }));
  kill_node(node);
  ASSERT_EQ(shell("umount " + disk).code, 0);
  ASSERT_NO_FATAL_FAILURE(start_node(node));
  const Output started = ctl(node, {"volume", "start", "vol"});
  EXPECT_EQ(started.code, 3) << started;
  const Output status = ctl(node, {"volume", "status", "vol"});
  EXPECT_NE(status.out.find("which is not mounted. Mount the disk."), std::string::npos) << status;
  EXPECT_TRUE(fs::is_empty(disk));
  ASSERT_EQ(shell(mount_disk).code, 0);
  EXPECT_TRUE(eventually([&] { return brick_pid(disk + "/brick") != 0; })) << ctl(node, {"volume", "status", "vol"});
}

// The note of a brick's directory is on another disk than the directory.
TEST_F(MgmtDiskFault, PowerLostAtTheFirstStart_BrickIsMadeAllTheSame) {
  with_fault_points();
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  Node& node = nodes_[0];
  const std::string disk = node.dir + "/disk", image = disk + ".img",
                    mount_disk = "mount -o loop,commit=300 " + image + " " + disk;
  fs::create_directories(disk);
  mounts_.push_back(disk);
  ASSERT_EQ(
      shell("truncate -s 48M " + image + " && mkfs.ext4 -q -E lazy_itable_init=0 " + image + " && " + mount_disk).code,
      0);
  run(node, {"volume", "create", "vol", spec(node, "disk/brick"), "force"});
  ASSERT_TRUE(eventually([&] { return fs::exists(node.state() + "/maps/vol.json"); }));
  arm(node, "file.brick.prepared.renamed");
  ctl(node, {"volume", "start", "vol"});
  ASSERT_TRUE(eventually([&] { return ended(node); }));
  const Output cut = shell("cp " + image + " " + image + ".cut && umount " + disk + " && mv " + image + ".cut " +
                           image + " && " + mount_disk);
  ASSERT_EQ(cut.code, 0) << cut;
  ASSERT_NO_FATAL_FAILURE(start_node(node));
  EXPECT_TRUE(eventually([&] { return brick_pid(disk + "/brick") != 0; })) << ctl(node, {"volume", "status", "vol"});
}

// What was answered was flushed: it is in the image, whatever the kernel had not written yet.
TEST_F(MgmtDiskFault, PowerLost_WhatWasAnsweredIsThere) {
  give_disk(0);
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  Node& node = nodes_[0];
  for (int i = 0; i < 3; ++i) {
    const std::string value = "value" + std::to_string(i);
    run(node, {"volume", "set", "vol", "user.x", value});
    // A file that nobody flushed shows that the test loses such things.
    std::ofstream(node.state() + "/unflushed" + std::to_string(i)) << std::string(100'000, 'u');
    kill_node(node);
    const Output copied = shell("cp " + node.dir + "/disk.img " + node.dir + "/after.img && umount " + node.state() +
                                " && mv " + node.dir + "/after.img " + node.dir +
                                "/disk.img && mount -o loop,commit=300 " + node.dir + "/disk.img " + node.state());
    ASSERT_EQ(copied.code, 0) << copied;
    EXPECT_NE(read_text(node.state() + "/unflushed" + std::to_string(i)).size(), 100'000u);
    ASSERT_NO_FATAL_FAILURE(start_node(node));
    EXPECT_TRUE(eventually([&] { return has(node, value); }));
    EXPECT_FALSE(fs::exists(node.state() + "/log.lost"));
  }
}

// A power loss that takes flushed entries back too (a disk that lies): the second copy of the promises tells, and the
// node does not vote with what it forgot.
TEST_F(MgmtDiskFault, DiskLied_NodeDoesNotVoteWithWhatItForgot) {
  give_disk(2);
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  create_volume("vol");
  Node& node = nodes_[2];
  ASSERT_TRUE(eventually([&] { return all_see("vol\n"); }));
  ASSERT_EQ(shell("sync -f " + node.state() + " && cp " + node.dir + "/disk.img " + node.dir + "/old.img").code, 0);
  for (int i = 0; i < 5; ++i) run(nodes_[0], {"volume", "set", "vol", "user.x", "value" + std::to_string(i)});
  ASSERT_TRUE(eventually([&] { return has(node, "value4"); }));
  kill_node(node);
  const Output back = shell("umount " + node.state() + " && mv " + node.dir + "/old.img " + node.dir +
                            "/disk.img && mount -o loop " + node.dir + "/disk.img " + node.state());
  ASSERT_EQ(back.code, 0) << back;
  ASSERT_NO_FATAL_FAILURE(start_node(node));
  EXPECT_TRUE(eventually([&] { return has(node, "value4"); }));
  EXPECT_NE(read_text(node.dir + "/daemon.log").find("is missing votes or entries that this server has"),
            std::string::npos);
  EXPECT_TRUE(eventually([&] { return set(node, "after").code == 0; }));
}

// As the kernel makes it after an error.
TEST_F(MgmtDiskFault, DiskIsReadOnly_ChangesAreRefusedInWordsAndReadsGoOn) {
  give_disk(0);
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  Node& node = nodes_[0];
  ASSERT_EQ(shell("mount -o remount,abort " + node.state()).code, 0);
  Output refused;
  EXPECT_TRUE(eventually(
      [&] {
        refused = set(node, std::string(4000, 'x'));
        return refused.err.find("this server cannot use its cluster log. ") != std::string::npos;
      },
      60s))
      << refused;
  EXPECT_EQ(refused.code, 1) << refused;
  EXPECT_EQ(ctl(node, {"volume", "list"}).out, "vol\n");
  EXPECT_FALSE(ended(node));
  kill_node(node);
  const Output mended = shell("umount " + node.state() + " && mount -o loop " + node.dir + "/disk.img " + node.state());
  ASSERT_EQ(mended.code, 0) << mended;
  ASSERT_NO_FATAL_FAILURE(start_node(node));
  EXPECT_TRUE(eventually([&] { return set(node, "after").code == 0; }));
}

TEST_F(MgmtDiskFault, WritesFailOnOneOfTwo_RefusalNamesIt) {
  ASSERT_NO_FATAL_FAILURE(give_failing_disk(1));
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  fill(under());
  const std::string trouble = "but peer " + nodes_[1].address + " cannot use its cluster log. ";
  Output refused;
  EXPECT_TRUE(eventually(
      [&] {
        refused = set(nodes_[0], std::string(4000, 'z'));
        return refused.err.find(trouble) != std::string::npos;
      },
      120s))
      << refused;
  fs::remove(under() + "/filler");
  EXPECT_TRUE(eventually([&] { return set(nodes_[0], "after").code == 0; }, 60s));
}

TEST_F(MgmtDiskFault, WritesFail_TheOthersGoOnAndItSaysSo) {
  ASSERT_NO_FATAL_FAILURE(give_failing_disk(2));
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  create_volume("vol");
  ASSERT_TRUE(eventually([&] { return all_see("vol\n"); }));
  fill(under());
  Output last;
  for (int i = 0; i < 300; ++i) {
    ASSERT_TRUE(eventually([&] {
      return (last = set(nodes_[0], std::to_string(i) + std::string(4000, 'z'))).code == 0;
    })) << i
        << last;
  }
  // Its log may have failed before it had a change to write down. So its map is taken away, with the blocks that it
  // has, until a new one needs a block that fails.
  std::string log;
  int taken = 0;
  EXPECT_TRUE(eventually([&] {
    std::error_code not_back_yet;
    fs::rename(nodes_[2].state() + "/maps/vol.json", nodes_[2].state() + "/aside" + std::to_string(taken++),
               not_back_yet);
    log = read_text(nodes_[2].dir + "/daemon.log");
    return log.find("derived_files_not_written reason=\"Could not write " + nodes_[2].state()) != std::string::npos;
  })) << log;
  EXPECT_NE(log.find("log_closed reason=\"Cannot write to " + nodes_[2].state() + "/log ("), std::string::npos) << log;
  fs::remove(under() + "/filler");
  EXPECT_TRUE(eventually([&] { return has(nodes_[2], "299z"); }, 60s)) << read_text(nodes_[2].dir + "/daemon.log");
  EXPECT_FALSE(ended(nodes_[2]));
}

}  // namespace
}  // namespace voldfs
