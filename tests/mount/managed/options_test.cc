#include <fcntl.h>
#include <gmock/gmock.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <thread>

#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/attributes/xattr.h"
#include "tests/lib/managed_volume.h"

// Every option that there is takes effect on bricks that run and on mounts that are mounted, within moments.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;
using testing::HasSubstr;

class OptionsFault : public ManagedVolume {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(ManagedVolume::SetUp());
    make_and_mount();
  }
  void set(const std::string& key, const std::string& value) { run(nodes_[1], {"volume", "set", "vol", key, value}); }
  std::string brick_log(size_t node) {
    return read_text(nodes_[node].dir + "/log/brick-" + brick_id(node, "vol") + ".log");
  }
  std::string mount_log() { return read_text(mnt_.string() + ".log"); }
};

TEST_F(OptionsFault, BrickLogLevel_IsHeededByRunningBricks) {
  set("brick.log-level", "error");
  for (size_t node = 0; node < 2; ++node) set("user.nothing", std::to_string(node));
  set("brick.log-level", "debug");
  for (size_t node = 0; node < 2; ++node)
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
      return brick_log(node).find("log_level level=debug") != std::string::npos;
    })) << brick_log(node);
}

TEST_F(OptionsFault, BrickMinFree_IsHeededByRunningBricks) {
  // Of a disk of which less is free than asked for, wherever the test runs: one of its own.
  const fs::path disk = top_ + "/disk";
  fs::create_directories(disk);
  ASSERT_EQ(shell("truncate -s 64M " + disk.string() + ".img && mkfs.ext4 -q -m 0 " + disk.string() +
                  ".img && mount -o loop " + disk.string() + ".img " + disk.string() + " && fallocate -l 40M " +
                  disk.string() + "/ballast")
                .code,
            0);
  run(nodes_[0], {"volume", "create", "small", nodes_[0].address + ":" + (disk / "brick").string()});
  run(nodes_[0], {"volume", "start", "small"});
  const fs::path mnt = mount("small");
  const auto create = [&] { return create_error(mnt / "f"); };
  EXPECT_EQ(create(), 0);
  run(nodes_[0], {"volume", "set", "small", "brick.min-free", "50"});
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return create() == ENOSPC; }));
  run(nodes_[0], {"volume", "reset", "small", "brick.min-free"});
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return create() == 0; }));
  unmount(mnt);
  run(nodes_[0], {"volume", "stop", "small"});
  EXPECT_EQ(shell("umount " + disk.string()).code, 0);
}

TEST_F(OptionsFault, ClientLogLevel_IsHeededByMounts) {
  const std::string quiet = mount_log();
  set("client.log-level", "debug");
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return mount_log().find("log_level level=debug") != std::string::npos; }))
      << mount_log();
  EXPECT_EQ(quiet.find("log_level level=debug"), std::string::npos);
}

TEST_F(OptionsFault, ClientOnBrickDownAndTimeout_AreHeededByMounts) {
  const std::string name = name_on(1);
  const auto cached = [&] { return read_text(top_ + "/cache/vol.json"); };
  // A brick whose disk has gone is not started again.
  const fs::path at = brick(1, "vol"), away = at.string() + ".away";
  take_brick_away(at, away);
  ::kill(brick_pid(away), SIGKILL);
  set("client.brick-down-timeout", "2");
  ASSERT_TRUE(wait_until(kDeadlineMs,
                         [&] { return cached().find("\"client.brick-down-timeout\": \"2\"") != std::string::npos; }));
  const Output waited = shell("touch " + (mnt_ / name).string());
  EXPECT_THAT(waited.err, HasSubstr("Input/output error")) << waited;
  EXPECT_GE(waited.took.count(), 2000);

  // Who waits already, without end, heeds it too.
  run(nodes_[0], {"volume", "reset", "vol"});
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return cached().find("brick-down-timeout") == std::string::npos; }));
  std::thread later([&] { set("client.on-brick-down", "error"); });
  const Output failed = shell("touch " + (mnt_ / name).string());
  later.join();
  EXPECT_THAT(failed.err, HasSubstr("Input/output error")) << failed;
  fs::rename(away, at);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return create_error(mnt_ / name) == 0; }));
}

TEST_F(OptionsFault, VolumeDirCopies_IsHeededByMounts) {
  const auto has_backup = [&](const std::string& name) {
    fs::create_directory(mnt_ / name);
    const size_t home = fs::exists(brick(0, "vol") / name) ? 0 : 1;
    const unique_fd dir(::open((brick(home, "vol") / name).c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    const auto value = store::read_xattr(dir.get(), store::kXattrDir);
    const auto record = value ? store::decode_directory(*value, Id{}) : fail(value.error());
    EXPECT_TRUE(record.has_value()) << name;
    return record && record->backup != 0;
  };
  EXPECT_TRUE(has_backup("two"));
  set("volume.dir-copies", "1");
  int n = 0;
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return !has_backup("one" + std::to_string(n++)); }));
}

TEST_F(OptionsFault, StorageOwner_BecomesTheOwnerOfTheRoot) {
  const auto owner_becomes = [](const fs::path& root, uid_t uid, gid_t gid) {
    return wait_until(kDeadlineMs, [&] {
      struct stat st {};
      return ::stat(root.c_str(), &st) == 0 && st.st_uid == uid && st.st_gid == gid;
    });
  };
  ASSERT_TRUE(owner_becomes(mnt_, 0, 0));  // which the mount caches now
  set("storage.owner-uid", "36");
  create_volume("later");
  run(nodes_[0], {"volume", "set", "later", "storage.owner-uid", "107", "storage.owner-gid", "4000000000"});
  run(nodes_[0], {"volume", "start", "later"});
  EXPECT_TRUE(owner_becomes(mount("later"), 107, 4'000'000'000));
  for (const fs::path& root : {mnt_, brick(0, "vol"), brick(1, "vol")}) EXPECT_TRUE(owner_becomes(root, 36, 0)) << root;
}

TEST_F(OptionsFault, WithoutManagement_AnyBrickTells) {
  // A brick that has met a newer map hands it on at the next request, also when the client has slept through the news.
  const std::string before = read_text(top_ + "/cache/vol.json");
  const Output pid = shell("pgrep -x voldfs");
  ASSERT_EQ(pid.code, 0);
  const pid_t mount = std::stoi(pid.out);
  ::kill(mount, SIGSTOP);
  set("client.on-brick-down", "error");
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] {
    return read_text(brick(0, "vol") / ".voldfs/map.json").find("on-brick-down") != std::string::npos;
  }));
  kill_node(nodes_[0]);
  kill_node(nodes_[1]);
  ::kill(mount, SIGCONT);
  EXPECT_EQ(shell("ls " + mnt_.string()).code, 0);
  EXPECT_TRUE(wait_until(
      kDeadlineMs, [&] { return read_text(top_ + "/cache/vol.json").find("on-brick-down") != std::string::npos; }));
}

}  // namespace
}  // namespace voldfs::test
