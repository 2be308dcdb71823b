#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <fstream>
#include <sstream>
#include <string>

#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"

// What the options of mount.voldfs(8) make of a mount.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

constexpr int kOptionWaitMs = 20'000;
constexpr uid_t kOtherUser = 1234;

// The errno of stat(2) by somebody who is not root.
int error_for_others(const fs::path& path) {
  Child other([&] {
    struct stat stat {};
    if (::setresgid(kOtherUser, kOtherUser, kOtherUser) != 0 || ::setresuid(kOtherUser, kOtherUser, kOtherUser) != 0)
      return -1;
    return fails(::stat(path.c_str(), &stat));
  });
  return other.wait(kOptionWaitMs);
}

uint64_t fsyncs(const MountedVolume& volume) {
  return volume.brick_status(0).value("/operations/fsync/count"_json_pointer, uint64_t{0});
}

TEST(MountOptions, Dirsync_EachChangeOfAName_IsSynced) {
  MountedVolume volume(1);
  ASSERT_EQ(::mkdir((volume.mount() / "plain").c_str(), 0755), 0);
  EXPECT_EQ(fsyncs(volume), 0u);
  const fs::path mount = volume.mount("dirsync"), a = mount / "a", b = mount / "b";
  const std::function<int()> changes[] = {
      [&] { return ::mkdir(a.c_str(), 0755); },          [&] { return ::rmdir(a.c_str()); },
      [&] { return ::close(::creat(a.c_str(), 0644)); }, [&] { return ::rename(a.c_str(), b.c_str()); },
      [&] { return ::link(b.c_str(), a.c_str()); },      [&] { return ::unlink(a.c_str()); },
  };
  for (const auto& change : changes) {
    const uint64_t before = fsyncs(volume);
    ASSERT_EQ(change(), 0);
    EXPECT_TRUE(wait_until(kOptionWaitMs, [&] { return fsyncs(volume) > before; })) << &change - changes;
  }
}

TEST(MountOptions, Sync_WriteToALocalBrick_IsSynced) {
  MountedVolume volume(1);
  const unique_fd file(::creat((volume.mount("sync") / "f").c_str(), 0644));
  const uint64_t before = fsyncs(volume);
  ASSERT_EQ(::write(file.get(), "text", 4), 4);
  EXPECT_TRUE(wait_until(kOptionWaitMs, [&] { return fsyncs(volume) > before; }));
}

TEST(MountOptions, ReadOnly_RefusesChanges_AndARemountLetsThemIn) {
  MountedVolume volume(1);
  const fs::path mount = volume.mount(), read_only = volume.mount("ro");
  ASSERT_EQ(write_file(mount / "f", 10), 0);
  const auto remount = [&](const std::string& how) {
    return run_program({"voldfs", "-o", "remount," + how, volume.map_file(), read_only});
  };
  EXPECT_EQ(write_file(read_only / "f", 20), EROFS);
  EXPECT_EQ(fails(::mkdir((read_only / "d").c_str(), 0755)), EROFS);
  EXPECT_EQ(fs::file_size(read_only / "f"), 10u);
  Output done = remount("rw");
  EXPECT_EQ(done.code, 0) << done;
  EXPECT_EQ(write_file(read_only / "f", 20), 0);
  done = remount("ro");
  EXPECT_EQ(done.code, 0) << done;
  EXPECT_EQ(write_file(read_only / "f", 30), EROFS);
  EXPECT_EQ(fs::file_size(mount / "f"), 20u);
}

TEST(MountOptions, Remount_WithVoldfsOwn_SaysThatTheyHaveNoEffect) {
  MountedVolume volume(1);
  const fs::path mount = volume.mount("brick-timeout=60");
  const auto remount = [&](const std::string& how) {
    return run_program({"voldfs", "-o", "brick-timeout=60,remount," + how, volume.map_file(), mount});
  };
  const Output quiet = remount("ro"), told = remount("rw,on-brick-down=error");
  EXPECT_EQ(quiet.code, 0);
  EXPECT_EQ(quiet.err, "");
  EXPECT_EQ(told.code, 0);
  EXPECT_NE(told.err.find("a remount cannot change these options: on-brick-down=error."), std::string::npos) << told;
}

TEST(MountOptions, NoallowOther_KeepsOthersOut) {
  MountedVolume volume(1);
  const fs::path open = volume.mount(), closed = volume.mount("noallow_other");
  ASSERT_EQ(write_file(open / "f", 10), 0);
  EXPECT_EQ(error_for_others(open / "f"), 0);
  EXPECT_EQ(error_for_others(closed / "f"), EACCES);
  EXPECT_EQ(fs::file_size(closed / "f"), 10u);
}

TEST(MountOptions, LogFileAndLevel_SayWhereItLogsAndWhat) {
  MountedVolume volume(1);
  ASSERT_EQ(write_file(volume.mount() / "f", 10), 0);
  const auto log_of = [&volume](const std::string& level) {
    const fs::path where = volume.directory() / level, log = where.string() + ".txt";
    fs::create_directory(where);
    Process client("voldfs",
                   {"--foreground", "-o", mount_options("log-level=" + level + ",log-file=" + log.string()),
                    volume.map_file(), where},
                   where.string() + ".log");
    EXPECT_TRUE(wait_until(kOptionWaitMs, [&] { return ::access((where / "f").c_str(), F_OK) == 0; })) << volume.logs();
    EXPECT_EQ(client.terminate(kOptionWaitMs), 0);
    return read_text(log);
  };
  EXPECT_NE(log_of("info").find("[info]"), std::string::npos);
  EXPECT_EQ(log_of("warning").find("[info]"), std::string::npos);
}

TEST(MountOptions, LogFileMib_KeepsOneOlderFile) {
  MountedVolume volume(1);
  ASSERT_EQ(write_file(volume.mount() / "f", 10), 0);
  const fs::path where = volume.directory() / "rotating", log = where.string() + ".txt";
  fs::create_directory(where);
  ASSERT_EQ(write_file(log, 1 << 20), 0);
  Process client("voldfs",
                 {"--foreground", "-o", mount_options("log-file-mib=1,log-file=" + log.string()), volume.map_file(), where},
                 where.string() + ".log");
  EXPECT_TRUE(wait_until(kOptionWaitMs, [&] { return ::access((where / "f").c_str(), F_OK) == 0; })) << volume.logs();
  EXPECT_EQ(client.terminate(kOptionWaitMs), 0);
  EXPECT_EQ(fs::file_size(where.string() + ".1.txt"), 1U << 20);
  EXPECT_LT(fs::file_size(log), 1U << 19);
  EXPECT_NE(read_text(log).find("[info]"), std::string::npos);
}

TEST(MountOptionsFault, BrickTimeout_EndsTheWaitForABrick) {
  MountedVolume volume(1);
  const fs::path mount = volume.mount("brick-timeout=2");
  volume.take_down(0);
  const auto begin = std::chrono::steady_clock::now();
  EXPECT_EQ(error_for_others(mount / "f"), EIO);
  EXPECT_GT(std::chrono::steady_clock::now() - begin, std::chrono::seconds(1));
}

// How often the mount is asked when an application asks again and again.
TEST(MountOptions, CacheTimes_OfZero_HaveTheKernelAskEachTime) {
  constexpr uint64_t kTimes = 20;
  MountedVolume volume(1);
  const fs::path mounts[] = {volume.mount(), volume.mount("attribute-timeout=0"), volume.mount("entry-timeout=0"),
                             volume.mount("negative-timeout=0")};
  ASSERT_EQ(write_file(mounts[0] / "f", 10), 0);
  const auto asked = [&](size_t mount, const std::string& name, const std::string& operation) {
    struct stat stat {};
    static_cast<void>(::stat((mounts[mount] / name).c_str(), &stat));
    const uint64_t before = volume.requests(mount, operation);
    for (uint64_t i = 0; i < kTimes; ++i) static_cast<void>(::stat((mounts[mount] / name).c_str(), &stat));
    return volume.requests(mount, operation) - before;
  };
  // The brick vouches for nothing until it has heard that the writer is gone.
  EXPECT_TRUE(wait_until(kOptionWaitMs, [&] {
    return asked(0, "f", "getattr") + asked(0, "f", "lookup") + asked(0, "none", "lookup") < kTimes / 2;
  }));
  EXPECT_GE(asked(1, "f", "getattr"), kTimes);
  EXPECT_GE(asked(2, "f", "lookup"), kTimes);
  EXPECT_GE(asked(3, "none", "lookup"), kTimes);
  EXPECT_LT(asked(3, "f", "lookup"), kTimes / 2);
}

// A name that the kernel gives up takes with it what is mounted there.
TEST(MountOptions, NoNameIsKept_WhatIsMountedInside_StaysWhileOthersMakeChanges) {
  MountedVolume volume(1);
  const fs::path mount = volume.mount("entry-timeout=0,negative-timeout=0"), other = volume.mount();
  const fs::path inside = mount / "inside";
  ASSERT_EQ(fails(::mkdir(inside.c_str(), 0755)), 0);
  ASSERT_EQ(fails(::mount("none", inside.c_str(), "tmpfs", 0, nullptr)), 0);
  ASSERT_EQ(write_file(inside / "f", 10), 0);
  EXPECT_FALSE(fs::exists(mount / "g"));
  ASSERT_EQ(write_file(other / "g", 20), 0);
  ASSERT_EQ(fails(::chmod((other / "inside").c_str(), 0700)), 0);
  EXPECT_EQ(fs::file_size(mount / "g"), 20u);
  EXPECT_TRUE(fs::exists(inside / "f"));
  EXPECT_EQ(fails(::umount(inside.c_str())), 0);
}

// As in /etc/fstab, without management: a brick of the server tells the map.
TEST(MountOptions, ServerVolumeAndSubdirectory_MountThat) {
  // Derived from the process, so that tests at once do not share it.
  const std::string port = std::to_string(20'000 + ::getpid() % 4'000);
  MountedVolume volume(MountedVolume::Options{2, {"--map_port=" + port}, {}});
  const fs::path whole = volume.mount();
  fs::create_directories(whole / "a/b");
  ASSERT_EQ(write_file(whole / "a/b/f", 10), 0);
  const std::string options =
      ",secret=" + volume.map_file().string() + ".secret,map-cache=" + (volume.directory() / "maps").string();
  const fs::path below = volume.mount("server-port=" + port + options, "127.0.0.1:/test/a/b");
  EXPECT_EQ(fs::file_size(below / "f"), 10u);
  ASSERT_EQ(write_file(below / "g", 20), 0);
  EXPECT_EQ(fs::file_size(whole / "a/b/g"), 20u);
  // The next one finds the map where the last one has left it, and asks nobody.
  EXPECT_EQ(fs::file_size(volume.mount("server-port=1" + options, "127.0.0.1:/test") / "a/b/g"), 20u);
}

}  // namespace
}  // namespace voldfs::test
