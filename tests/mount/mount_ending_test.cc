#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include <fstream>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"

// A daemon that is told to end when its mount is no longer the one on its directory.
namespace voldfs::test {
namespace {

class MountEnding : public testing::Test {
 protected:
  static constexpr int kWaitMs = 20'000;

  static bool has_mount(const std::filesystem::path& where) {
    return read_text("/proc/thread-self/mounts").find(" " + where.string() + " ") != std::string::npos;
  }

  MountedVolume volume_{1};
};

TEST_F(MountEnding, Detached_WritesMappedPagesAndLeavesItsSuccessor) {
  const auto where = volume_.mount("passthrough=off");
  std::ofstream(where / "f") << "old";
  const unique_fd file(::open((where / "f").c_str(), O_RDWR | O_CLOEXEC));
  ASSERT_EQ(fails(::umount2(where.c_str(), MNT_DETACH)), 0);
  Process successor("voldfs", {"--foreground", volume_.map_file(), where}, volume_.directory() / "successor.log");
  ASSERT_TRUE(wait_until(kWaitMs, [&] { return ::access((where / "f").c_str(), F_OK) == 0; }));
  // After the last fork, because a child's exit writes the pages.
  void* const mapped = ::mmap(nullptr, 3, PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), 0);
  ASSERT_NE(mapped, MAP_FAILED);
  *static_cast<char*>(mapped) = 'O';

  EXPECT_EQ(volume_.client(0).terminate(kWaitMs), 0) << volume_.logs();
  EXPECT_EQ(read_text(volume_.brick_path(0) / "f"), "Old");
  EXPECT_EQ(read_text(where / "f"), "Old");
  EXPECT_EQ(fails(::fchmod(file.get(), 0600)), ENOTCONN);
  ::munmap(mapped, 3);
  EXPECT_EQ(successor.terminate(kWaitMs), 0);
}

TEST_F(MountEnding, Covered_LeavesWhatCoversIt) {
  const auto where = volume_.mount();
  ASSERT_EQ(fails(::mount("none", where.c_str(), "tmpfs", 0, nullptr)), 0);
  std::ofstream(where / "f") << "on top";
  EXPECT_EQ(volume_.client(0).terminate(kWaitMs), 0) << volume_.logs();
  EXPECT_EQ(read_text(where / "f"), "on top");
  EXPECT_EQ(fails(::umount(where.c_str())), 0);
}

TEST_F(MountEnding, Moved_IsUnmountedWhereItIs) {
  const auto where = volume_.mount(), moved = volume_.directory() / "moved";
  std::filesystem::create_directory(moved);
  ASSERT_EQ(fails(::mount(where.c_str(), moved.c_str(), nullptr, MS_MOVE, nullptr)), 0);
  ASSERT_EQ(fails(::mount("none", where.c_str(), "tmpfs", 0, nullptr)), 0);
  EXPECT_EQ(volume_.client(0).terminate(kWaitMs), 0) << volume_.logs();
  EXPECT_FALSE(has_mount(moved));
  EXPECT_EQ(fails(::umount(where.c_str())), 0);
}

TEST_F(MountEnding, BoundElsewhere_Ends) {
  const auto where = volume_.mount(), bound = volume_.directory() / "bound";
  std::filesystem::create_directory(bound);
  ASSERT_EQ(fails(::mount(where.c_str(), bound.c_str(), nullptr, MS_BIND, nullptr)), 0);
  EXPECT_EQ(volume_.client(0).terminate(kWaitMs), 0) << volume_.logs();
  EXPECT_FALSE(has_mount(where));
  EXPECT_EQ(write_file(bound / "f", 1), ENOTCONN);
  EXPECT_EQ(fails(::umount(bound.c_str())), 0);
}

TEST_F(MountEnding, KilledWithAutoUnmountWhenDetached_LeavesItsSuccessor) {
  const auto where = volume_.mount("auto_unmount");
  const unique_fd root(::open(where.c_str(), O_RDONLY | O_CLOEXEC));
  ASSERT_EQ(fails(::umount2(where.c_str(), MNT_DETACH)), 0);
  ASSERT_EQ(fails(::mount("none", where.c_str(), "tmpfs", 0, nullptr)), 0);
  const std::string daemon = std::to_string(volume_.client(0).pid());
  const pid_t guard = std::stoi(read_text("/proc/" + daemon + "/task/" + daemon + "/children"));
  volume_.client(0).kill_hard();
  const std::string status = "/proc/" + std::to_string(guard) + "/status";
  EXPECT_TRUE(
      wait_until(kWaitMs, [&] { return !is_alive(guard) || read_text(status).find("zombie") != std::string::npos; }));
  EXPECT_EQ(fails(::umount(where.c_str())), 0);
}

}  // namespace
}  // namespace voldfs::test
