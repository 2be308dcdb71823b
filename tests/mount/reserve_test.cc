#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <string>
#include <thread>
#include <tuple>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"

// The first of two bricks is full, and the volume takes new names all the same (disk-format.md, "The reserve").
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

struct ReserveDisk {
  const char* name;
  const char* size;
  const char* mkfs;
};
// Few inodes, so that they are used up quickly.
constexpr ReserveDisk kReserveExt4{"Ext4", "128M", "mkfs.ext4 -q -b 4096 -m 0 -N 4096"};
constexpr ReserveDisk kReserveExt4ForRoot{"Ext4WithBlocksForRoot", "128M", "mkfs.ext4 -q -b 4096 -m 10 -N 4096"};
constexpr ReserveDisk kReserveXfs{"Xfs", "300M", "mkfs.xfs -q -i maxpct=1"};

class ReserveFault : public testing::TestWithParam<ReserveDisk> {
 protected:
  static constexpr int kDeadlineMs = 30'000;
  static constexpr uid_t kUser = 1234;

  ReserveFault() {
    EXPECT_TRUE(fs::create_directory(work_));
    fs::permissions(work_, fs::perms::all);
    EXPECT_TRUE(fs::create_directory(outside_));
  }
  ~ReserveFault() override {
    volume_.unmount(0);
    EXPECT_EQ(volume_.check_bricks(), 0) << volume_.logs();
    EXPECT_EQ(fails(::umount2(volume_.brick_path(0).c_str(), MNT_DETACH)), 0);
  }

  static void make_disk(size_t index, const fs::path& brick) {
    if (index != 0) return;
    const std::string image = brick.string() + ".img";
    const std::string command = std::string("truncate -s ") + GetParam().size + " " + image + " && " + GetParam().mkfs +
                                " " + image + " && mount -o loop " + image + " " + brick.string();
    ASSERT_EQ(std::system(command.c_str()), 0) << command;  // NOLINT(concurrency-mt-unsafe,cert-env33-c)
  }

  // As root, and past voldfs.
  void use_all_blocks() const {
    const unique_fd file(::open((outside_ / "large").c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    off_t size = ::lseek(file.get(), 0, SEEK_END);
    for (off_t step = off_t{64} << 20U; step >= 4096; step /= 2)
      while (::fallocate(file.get(), 0, size, step) == 0) size += step;
    ASSERT_EQ(errno, ENOSPC);
  }
  void use_all_inodes() {
    int error = 0;
    while (error == 0) error = write_file(outside_ / std::to_string(empty_files_++), 0);
    ASSERT_EQ(error, ENOSPC);
  }

  // Returns the number of the step that fails, or 0. Most of the names have their authority on another brick than
  // their object.
  int use_names(const std::string& name) const {
    const fs::path dir = work_ / name;
    const fs::path file = work_ / (name + ".file");
    if (write_file(file, 10'000) != 0) return 1;
    if (::mkdir(dir.c_str(), 0755) != 0 || ::mkdir((dir / "sub").c_str(), 0755) != 0) return 2;
    if (::symlink("target", (dir / "symlink").c_str()) != 0) return 3;
    if (::link(file.c_str(), (dir / "link").c_str()) != 0) return 4;
    if (::rename(file.c_str(), (dir / "sub/moved").c_str()) != 0) return 5;
    if (::rename((dir / "sub").c_str(), (dir / "renamed").c_str()) != 0) return 6;
    if (::chmod(dir.c_str(), 0750) != 0) return 7;
    if (::unlink((dir / "renamed/moved").c_str()) != 0) return 8;
    if (::rmdir((dir / "renamed").c_str()) != 0) return 9;
    const fs::path old = work_ / ("old-" + name);  // lies on the full brick, one time in two
    if (::link(old.c_str(), (dir / "old").c_str()) != 0) return 10;
    return ::rename(old.c_str(), (dir / "old-moved").c_str()) == 0 ? 0 : 11;
  }
  void make_old_files(int count) const {
    for (int i = 0; i < count; ++i) {
      const fs::path old = work_ / ("old-" + std::to_string(i));
      ASSERT_EQ(write_file(old, 100), 0);
      ASSERT_EQ(fails(::chown(old.c_str(), kUser, kUser)), 0);
    }
  }
  int use_names_as_user(int first, int end) const {
    const auto run = [&] {
      if (::setgid(kUser) != 0 || ::setuid(kUser) != 0) return 255;
      int step = 0;
      for (int i = first; i < end && step == 0; ++i) step = use_names(std::to_string(i));
      return step;
    };
    return Child(run).wait(4 * kDeadlineMs);
  }

  uint64_t reserve(const char* field) const { return volume_.brick_status(0).at("reserve").at(field); }
  bool is_whole() const {
    return reserve("bytes") == reserve("target_bytes") && reserve("inodes") >= reserve("target_inodes");
  }
  void expect_names_to_work(void (*fill)(ReserveFault&)) {
    make_old_files(24);
    ASSERT_TRUE(is_whole());
    for (int first = 0; first < 24; first += 6) {
      fill(*this);  // again, for whatever the brick has given up
      ASSERT_EQ(use_names_as_user(first, first + 6), 0) << volume_.logs();
    }
    fs::remove_all(outside_);
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return is_whole(); })) << volume_.brick_status(0).at("reserve");
  }
  static void blocks(ReserveFault& test) { test.use_all_blocks(); }
  static void inodes(ReserveFault& test) { test.use_all_inodes(); }

  MountedVolume volume_{MountedVolume::Options{.bricks = 2, .fill = make_disk}};
  const fs::path work_ = volume_.mount("transport=tcp") / "work";
  const fs::path outside_ = volume_.brick_path(0) / ".voldfs/outside";
  int empty_files_ = 0;
};

TEST_P(ReserveFault, NoBlockLeft_NamesWork_ReserveComesBack) { expect_names_to_work(blocks); }

TEST_P(ReserveFault, NoInodeLeft_NamesWork_ReserveComesBack) { expect_names_to_work(inodes); }

TEST_P(ReserveFault, NothingLeft_NamesWorkAfterARestart) {
  make_old_files(8);
  volume_.kill_brick(0);
  use_all_blocks();
  use_all_inodes();
  volume_.start_brick(0);
  EXPECT_EQ(use_names_as_user(0, 8), 0) << volume_.logs();
}

TEST_P(ReserveFault, NoBlockLeft_UsersLinksAndRenamesMakeADirectoryGrow) {
  constexpr int kFiles = 150;
  make_old_files(kFiles);
  use_all_blocks();
  const auto run = [&] {
    if (::setgid(kUser) != 0 || ::setuid(kUser) != 0) return 255;
    for (int i = 0; i < kFiles; ++i) {
      const std::string old = work_ / ("old-" + std::to_string(i));
      if (::link(old.c_str(), (old + std::string(240, 'l')).c_str()) != 0) return errno;
      if (::rename(old.c_str(), (old + std::string(240, 'r')).c_str()) != 0) return errno;
    }
    return 0;
  };
  EXPECT_EQ(Child(run).wait(4 * kDeadlineMs), 0);
}

TEST_P(ReserveFault, NoBlockLeft_DirectoriesTakeAttributes) {
  constexpr int kDirectories = 16;
  const auto dir = [&](int i) { return work_ / ("dir" + std::to_string(i)); };
  // ext4 keeps equal attributes in one block, and needs another one when they come to differ.
  for (int i = 0; i < kDirectories; ++i) ASSERT_TRUE(fs::create_directory(dir(i)));
  const std::string value(300, 'v');
  for (int i = 0; i < kDirectories; ++i) {
    use_all_blocks();
    const unique_fd opened(::open(dir(i).c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    const int flags = FS_NODUMP_FL;
    EXPECT_EQ(fails(::ioctl(opened.get(), FS_IOC_SETFLAGS, &flags)), 0) << i;
    EXPECT_EQ(fails(::fsetxattr(opened.get(), "user.a", value.data(), value.size(), XATTR_CREATE)), 0) << i;
    use_all_blocks();
    EXPECT_EQ(fails(::fremovexattr(opened.get(), "user.a")), 0) << i;
  }
}

TEST_P(ReserveFault, WriterKeepsTrying_GetsNothingOfTheReserve) {
  make_old_files(12);
  unique_fd file;
  fs::path name;
  for (int i = 0; name.empty() || !fs::exists(volume_.brick_path(0) / "work" / name); ++i) {
    name = "large" + std::to_string(i);
    file.reset(::open((work_ / name).c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  }
  use_all_blocks();
  std::atomic<bool> is_done = false;
  std::thread writer([&] {
    const std::string piece(16U << 10U, 'x');
    while (!is_done) std::ignore = ::write(file.get(), piece.data(), piece.size());
  });
  for (int i = 0; i < 12; ++i) EXPECT_EQ(use_names(std::to_string(i)), 0) << i;
  is_done = true;
  writer.join();
  EXPECT_GT(reserve("bytes"), reserve("target_bytes") / 2);
}

TEST_P(ReserveFault, UsedUpByNewNames_NamesCanStillBeRemoved) {
  use_all_inodes();
  const auto name = [&](int i) { return work_ / ("d" + std::to_string(i)); };
  int made = 0;
  while (::mkdir(name(made).c_str(), 0755) == 0) ASSERT_LT(++made, 10'000);
  EXPECT_EQ(errno, ENOSPC);
  EXPECT_GT(made, 200);
  EXPECT_FALSE(fs::exists(name(made)));
  for (int i = 0; i < made; ++i) ASSERT_EQ(fails(::rmdir(name(i).c_str())), 0) << i;
  fs::remove_all(outside_);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return is_whole(); }));
}

TEST_P(ReserveFault, RemovedOrRestoredWithoutBlocks_IsMadeAgain) {
  const fs::path folder = volume_.brick_path(0) / ".voldfs/reserve";
  const auto is_on_disk = [&] {
    struct stat file {};
    return ::stat((folder / "blocks").c_str(), &file) == 0 && fs::exists(folder / "0") && is_whole() &&
           static_cast<uint64_t>(file.st_blocks) * 512 >= reserve("target_bytes");
  };
  ASSERT_TRUE(is_on_disk());
  fs::rename(folder, outside_ / "former");
  EXPECT_TRUE(wait_until(kDeadlineMs, is_on_disk));
  volume_.kill_brick(0);
  const auto size = fs::file_size(folder / "blocks");
  fs::resize_file(folder / "blocks", 0);
  fs::resize_file(folder / "blocks", size);
  volume_.start_brick(0);
  EXPECT_TRUE(is_on_disk());
}

INSTANTIATE_TEST_SUITE_P(Disks, ReserveFault, testing::Values(kReserveExt4, kReserveExt4ForRoot, kReserveXfs),
                         [](const auto& disk) { return std::string(disk.param.name); });

}  // namespace
}  // namespace voldfs::test
