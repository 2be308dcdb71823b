#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <string>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"

// How a volume counts its bricks' space, and how many descriptors its opens take.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

double size_of_file_system(const fs::path& path) {
  struct statvfs disk {};
  EXPECT_EQ(::statvfs(path.c_str(), &disk), 0);
  return static_cast<double>(disk.f_blocks * disk.f_frsize);
}

void run_in_shell(const std::string& command) {
  EXPECT_EQ(std::system(command.c_str()), 0) << command;  // NOLINT(concurrency-mt-unsafe,cert-env33-c)
}

// `make_disk` mounts a file system at each brick. Returns the volume's size in units of the first brick's.
double size_in_disks(void (*make_disk)(size_t index, const fs::path& brick)) {
  MountedVolume volume(MountedVolume::Options{.bricks = 2, .fill = make_disk});
  const double disks = size_of_file_system(volume.mount()) / size_of_file_system(volume.brick_path(0));
  volume.unmount(0);
  EXPECT_EQ(volume.check_bricks(), 0) << volume.logs();
  for (size_t i = 0; i < 2; ++i) EXPECT_EQ(fails(::umount2(volume.brick_path(i).c_str(), MNT_DETACH)), 0);
  return disks;
}

TEST(VolumeSize, ClonedDisks_CountEach) {
  const auto make_clone = [](size_t, const fs::path& brick) {
    const std::string image = brick.string() + ".img";
    run_in_shell("truncate -s 32M " + image + " && mkfs.ext4 -q -U 11111111-2222-3333-4444-555555555555 " + image +
                 " && mount -o loop " + image + " " + brick.string());
  };
  EXPECT_NEAR(size_in_disks(make_clone), 2.0, 0.01);
}

TEST(VolumeSize, SubvolumesOfOneBtrfs_CountOnce) {
  const auto make_subvolume = [](size_t index, const fs::path& brick) {
    const std::string name = std::to_string(index);
    const std::string make = index == 0 ? "truncate -s 200M img && mkfs.btrfs -q img >/dev/null && mkdir top && " : "";
    run_in_shell("cd " + brick.parent_path().string() + " && " + make + "mount -o loop img top && btrfs -q subvolume " +
                 "create top/" + name + " && mount --bind top/" + name + " " + brick.string() + " && umount top");
  };
  EXPECT_NEAR(size_in_disks(make_subvolume), 1.0, 0.01);
}

TEST(SharedDescriptors, MoreOpensOfOneFileThanTheBrickHasDescriptors_AllWork) {
  constexpr int kDescriptors = 200;
  MountedVolume volume(MountedVolume::Options{.bricks = 1, .brick_descriptors = kDescriptors});
  for (const char* options : {"", "transport=tcp"}) {
    const fs::path file = volume.mount(options) / "file";
    ASSERT_EQ(write_file(file, 1), 0);
    for (const int flags : {O_RDONLY, O_RDWR, O_WRONLY | O_APPEND}) {
      std::vector<unique_fd> opens;
      for (int i = 0; i < kDescriptors; ++i) {
        opens.emplace_back(::open(file.c_str(), flags | O_CLOEXEC));
        ASSERT_TRUE(opens.back()) << options << " " << flags << " " << i << ": " << errno;
      }
      EXPECT_LE(volume.brick_status(0).at("open_descriptors"), 8);
      const unique_fd last = std::move(opens.back());
      opens.clear();
      char byte = 'x';
      EXPECT_EQ(flags == O_RDONLY ? ::read(last.get(), &byte, 1) : ::write(last.get(), &byte, 1), 1);
      EXPECT_EQ(fails(::fsync(last.get())), 0);
      EXPECT_EQ(::lseek(last.get(), 0, SEEK_DATA), 0);
    }
  }
}

TEST(SharedDescriptorsFault, DataIsLost_FsyncOfEachOpenTells) {
  for (const bool by_write : {false, true}) {
    MountedVolume volume(MountedVolume::Options{.bricks = 1, .disk_mib = {32}, .disks_in_memory = true});
    const fs::path file = volume.mount("transport=tcp") / "file";
    std::array<unique_fd, 3> opens;
    for (unique_fd& each : opens) each.reset(::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    ASSERT_EQ(volume.brick_status(0).at("open_descriptors"), 1);
    ASSERT_EQ(fails(::fsync(opens[0].get())), 0);
    std::string data(65'536, 'x');
    // The disk fails before the write, because otherwise an early writeback could save the data.
    ASSERT_EQ(write_file(volume.disk_memory() / "all", 64U << 20U), ENOSPC);
    ASSERT_EQ(::pwrite(opens[0].get(), data.data(), data.size(), 0), std::ssize(data));
    const iovec again{data.data(), data.size()};
    EXPECT_LT(by_write ? ::pwritev2(opens[0].get(), &again, 1, 0, RWF_DSYNC) : ::fsync(opens[0].get()), 0);
    fs::remove(volume.disk_memory() / "all");
    EXPECT_NE(fails(::fsync(opens[1].get())), 0);
    const unique_fd later(::open(file.c_str(), O_RDWR | O_CLOEXEC));
    EXPECT_EQ(fails(::fsync(later.get())), 0);
    EXPECT_NE(fails(::fsync(opens[2].get())), 0);
  }
}

}  // namespace
}  // namespace voldfs::test
