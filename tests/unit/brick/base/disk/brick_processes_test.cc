#include "brick/base/disk/brick_processes.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "brick/base/unique_fd.h"
#include "tests/unit/brick/store/loop_disk.h"

namespace voldfs {
namespace {

// Which stat(2) and the kernel's table of locks know by different devices, with equal inode numbers in each subvolume.
TEST(BrickProcesses, BrickServer_OnBtrfs_IsFound) {
  const store::LoopDisk disk("btrfs");
  const std::string bricks[] = {disk.path() + "/one", disk.path() + "/two"};
  for (const std::string& brick : bricks) {
    ASSERT_EQ(std::system(("btrfs subvolume create " + brick + " >/dev/null").c_str()), 0);
    std::filesystem::create_directories(brick + "/.voldfs");
    std::ofstream(brick + "/.voldfs/lock") << (brick == bricks[0] ? ::getpid() : 1);
    EXPECT_EQ(process_of_brick(brick), std::nullopt);
  }
  const unique_fd lock(::open((bricks[0] + "/.voldfs/lock").c_str(), O_RDWR | O_CLOEXEC));
  ASSERT_EQ(::flock(lock.get(), LOCK_EX), 0);
  EXPECT_EQ(process_of_brick(bricks[0]), ::getpid());
  EXPECT_EQ(process_of_brick(bricks[1]), std::nullopt);
  ASSERT_EQ(::flock(lock.get(), LOCK_UN), 0);
  EXPECT_EQ(process_of_brick(bricks[0]), std::nullopt);
}

}  // namespace
}  // namespace voldfs
