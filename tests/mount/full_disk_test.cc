#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <functional>
#include <string>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"
#include "tests/lib/replica_processes.h"

// Bricks that are full, or nearly.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

class FullDiskFault : public testing::Test {};

TEST_F(FullDiskFault, BrickBelowMinFree_NewFilesGoToAnother_OldOnesWork) {
  MountedVolume volume(MountedVolume::Options{2, {"--min_free=20"}, {64, 256}});
  const fs::path mount = volume.mount();
  ASSERT_EQ(fails(::mkdir((mount / "d").c_str(), 0755)), 0);
  ASSERT_EQ(write_file(mount / "d/before", 4096), 0);
  // Behind voldfs's back, so that it is this brick.
  ASSERT_EQ(write_file(volume.brick_path(0) / ".voldfs/fill", 46u << 20), 0);
  int probes = 0;
  ASSERT_TRUE(wait_until(20'000, [&] {  // what is free is looked at now and then
    const std::string name = "probe" + std::to_string(probes++);
    EXPECT_EQ(write_file(mount / "d" / name, 10), 0);
    return fs::exists(volume.brick_path(0) / "d" / name) && fs::exists(volume.brick_path(1) / "d" / name);
  }));
  for (int i = 0; i < 40; ++i) ASSERT_EQ(write_file(mount / "d" / ("f" + std::to_string(i)), 10'000), 0) << i;
  int spilled = 0;
  for (int i = 0; i < 40; ++i) {
    const fs::path name = fs::path("d") / ("f" + std::to_string(i));
    struct stat stat {};
    ASSERT_EQ(::stat((volume.brick_path(1) / name).c_str(), &stat), 0) << name;
    if (fs::exists(volume.brick_path(0) / name)) {
      ++spilled;
      EXPECT_EQ(fs::file_size(volume.brick_path(0) / name), 0u);  // a stub
    }
    ASSERT_EQ(::stat((mount / name).c_str(), &stat), 0);
    EXPECT_EQ(stat.st_size, 10'000);
  }
  EXPECT_GT(spilled, 0);
  EXPECT_EQ(fails(::mkdir((mount / "d/sub").c_str(), 0755)), 0);
  EXPECT_EQ(fails(::rename((mount / "d/before").c_str(), (mount / "d/after").c_str())), 0);
  EXPECT_EQ(fails(::symlink("x", (mount / "d/link").c_str())), 0);
  for (int i = 0; i < 40; ++i) EXPECT_EQ(fails(::unlink((mount / "d" / ("f" + std::to_string(i))).c_str())), 0);
  volume.unmount(0);
  EXPECT_EQ(volume.check_bricks(), 0) << volume.logs();
}

// ext4 keeps what it has allocated until then, and the kernel expects no change of a call that has failed.
TEST_F(FullDiskFault, FallocateOfTooMuch_FileShowsWhatItHasGot) {
  MountedVolume volume(MountedVolume::Options{1, {"--min_free=0"}, {64}});
  const fs::path file = volume.mount("transport=tcp") / "f";
  const unique_fd fd(::open(file.c_str(), O_CREAT | O_RDWR, 0644));
  struct stat seen {
  }, truth{};
  const auto asked = [&] { return volume.requests(0, "getattr") + volume.requests(0, "statx"); };
  ASSERT_TRUE(wait_until(20'000, [&] {  // the kernel keeps the attributes
    const uint64_t before = asked();
    return ::fstat(fd.get(), &seen) == 0 && asked() == before;
  }));
  ASSERT_EQ(fails(::fallocate(fd.get(), 0, 0, 128 << 20)), ENOSPC);
  ASSERT_EQ(::fstat(fd.get(), &seen), 0);
  ASSERT_EQ(::stat((volume.brick_path(0) / "f").c_str(), &truth), 0);
  EXPECT_GT(truth.st_size, 0);
  EXPECT_EQ(seen.st_size, truth.st_size);
  EXPECT_EQ(fails(::ftruncate(fd.get(), 0)), 0);
}

// From large to small, until there is nothing.
void fill(const fs::path& brick) {
  for (size_t size = 4u << 20; size >= 4096; size /= 2)
    for (int n = 0; n < 1000; ++n)
      if (write_file(brick / ".voldfs" / ("fill" + std::to_string(size) + "-" + std::to_string(n)), size) != 0) break;
}

void make_room(const fs::path& brick) {
  for (const auto& entry : fs::directory_iterator(brick / ".voldfs"))
    if (entry.path().filename().string().starts_with("fill")) fs::remove(entry.path());
}

// The kernel sends the pages in one request, and does not look at how much of it was written.
TEST_F(FullDiskFault, MappingOfWhichOnlyTheStartFits_MsyncFails) {
  constexpr size_t kMappedBytes = 64 << 10, kFreeBytes = 32 << 10;
  MountedVolume volume(MountedVolume::Options{1, {"--min_free=0"}, {32}});
  const unique_fd fd(::open((volume.mount("transport=tcp") / "f").c_str(), O_CREAT | O_RDWR, 0644));
  ASSERT_EQ(fails(::ftruncate(fd.get(), kMappedBytes)), 0);
  const fs::path spare = volume.brick_path(0) / ".voldfs/spare";
  ASSERT_EQ(write_file(spare, kFreeBytes), 0);
  fill(volume.brick_path(0));
  fs::remove(spare);
  ASSERT_EQ(fails(::syncfs(unique_fd(::open(volume.brick_path(0).c_str(), O_RDONLY)).get())), 0);
  void* const mapping = ::mmap(nullptr, kMappedBytes, PROT_WRITE, MAP_SHARED, fd.get(), 0);
  ASSERT_NE(mapping, MAP_FAILED);
  std::memset(mapping, 'm', kMappedBytes);
  EXPECT_EQ(fails(::msync(mapping, kMappedBytes, MS_SYNC)), ENOSPC);
  ::munmap(mapping, kMappedBytes);
  EXPECT_EQ(read_text(volume.brick_path(0) / "f").front(), 'm');
}

// Of both bricks, with all their replicas.
void on_each_disk(const MountedVolume& volume, const std::function<void(const fs::path& brick)>& act) {
  for (size_t i = 0; i < 2; ++i) {
    if (!volume.is_replicated()) act(volume.brick_path(i));
    for (size_t n = 0; volume.is_replicated() && n < volume.replicas(i).size(); ++n) act(volume.replicas(i).path(n));
  }
}

bool happened_or_not(int error) { return error == 0 || error == ENOSPC; }

// What does not fit has not happened; what is there stays as it is.
void try_all(const fs::path& dir, const std::string& n) {
  struct stat stat {};
  EXPECT_PRED1(happened_or_not, write_file(dir / ("new" + n), 100'000));
  const int made = fails(::mkdir((dir / ("dir" + n)).c_str(), 0755));
  EXPECT_PRED1(happened_or_not, made);
  EXPECT_EQ(fails(::stat((dir / ("dir" + n)).c_str(), &stat)), made == 0 ? 0 : ENOENT);
  const int linked = fails(::symlink(std::string(2000, 't').c_str(), (dir / ("sym" + n)).c_str()));
  EXPECT_PRED1(happened_or_not, linked);
  EXPECT_EQ(fails(::lstat((dir / ("sym" + n)).c_str(), &stat)), linked == 0 ? 0 : ENOENT);
  const fs::path old = dir / ("old" + n), renamed = dir / ("renamed" + n);
  const int moved = fails(::rename(old.c_str(), renamed.c_str()));
  EXPECT_PRED1(happened_or_not, moved);
  const fs::path now = moved == 0 ? renamed : old;
  EXPECT_EQ(fails(::stat((moved == 0 ? old : renamed).c_str(), &stat)), ENOENT);
  EXPECT_EQ(fails(::stat(now.c_str(), &stat)), 0) << now;
  EXPECT_EQ(stat.st_size, 1000);
  const std::string value(3000, 'v');
  EXPECT_PRED1(happened_or_not, fails(::setxattr(now.c_str(), "user.big", value.data(), value.size(), 0)));
  const int hard = fails(::link(now.c_str(), (dir / ("hard" + n)).c_str()));
  EXPECT_PRED1(happened_or_not, hard);
  EXPECT_EQ(fails(::stat((dir / ("hard" + n)).c_str(), &stat)), hard == 0 ? 0 : ENOENT);
}

// A brick that starts on its full disk serves what it has, however it has ended.
void restart(MountedVolume& volume, const fs::path& dir) {
  volume.kill_brick(0);
  EXPECT_EQ(volume.brick(1).terminate(20'000), 0);
  volume.start_brick(0), volume.start_brick(1);
  struct stat stat {};
  EXPECT_EQ(fails(::stat(dir.c_str(), &stat)), 0);
  EXPECT_GE(std::distance(fs::directory_iterator(dir), fs::directory_iterator()), 20);
}

// `fill` leaves no room on a brick; `does_not_fit` then writes a file that cannot be written.
void fill_and_try(const std::function<void(const fs::path& brick)>& fill,
                  const std::function<int(const fs::path& dir)>& does_not_fit) {
  MountedVolume volume(MountedVolume::Options{2, {"--min_free=0"}, {32, 32}});
  const fs::path mount = volume.mount();
  ASSERT_EQ(fails(::mkdir((mount / "d").c_str(), 0755)), 0);
  for (int i = 0; i < 20; ++i) ASSERT_EQ(write_file(mount / "d" / ("old" + std::to_string(i)), 1000), 0);
  on_each_disk(volume, fill);
  for (int i = 0; i < 20; ++i) try_all(mount / "d", std::to_string(i));
  EXPECT_EQ(does_not_fit(mount / "d"), ENOSPC);
  restart(volume, mount / "d");
  on_each_disk(volume, make_room);
  // A primary learns of that room with the next reports of its secondaries.
  if (volume.is_replicated()) wait_until(20'000, [&] { return write_file(mount / "d/again", 100'000) == 0; });
  ASSERT_EQ(write_file(mount / "d/again", 100'000), 0);
  std::error_code error;
  fs::remove_all(mount / "d", error);
  EXPECT_FALSE(error) << error.message();
  volume.unmount(0);
  EXPECT_EQ(volume.check_bricks(), 0) << volume.logs();
}

TEST_F(FullDiskFault, FullToTheLastBlock_ENOSPC_NothingIsTorn) {
  fill_and_try(fill, [](const fs::path& dir) { return write_file(dir / "large", 1u << 20); });
}

// No inode is left, but blocks are.
TEST_F(FullDiskFault, NoInodeLeft_ENOSPC_NothingIsTorn) {
  const auto use_all_inodes = [](const fs::path& brick) {
    for (int n = 0; write_file(brick / ".voldfs" / ("fill" + std::to_string(n)), 0) == 0; ++n) ASSERT_LT(n, 100'000);
  };
  fill_and_try(use_all_inodes, [](const fs::path& dir) { return write_file(dir / "another", 1); });
}

// To whom the disk is full that has a reserve for root.
TEST_F(FullDiskFault, OneBrickFullForUsers_UsersMakeTreesNevertheless) {
  MountedVolume volume(MountedVolume::Options{
      .bricks = 2, .brick_flags = {"--min_free=0"}, .disk_mib = {64, 64}, .reserve_percent = 10});
  const fs::path work = volume.mount() / "work";
  ASSERT_EQ(fails(::mkdir(work.c_str(), 0777)), 0);
  ASSERT_EQ(fails(::chmod(work.c_str(), 0777)), 0);
  const auto as_user = [](const std::function<int()>& act) {
    return Child([&] { return ::setgid(1234) != 0 || ::setuid(1234) != 0 ? 255 : act(); }).wait(60'000);
  };
  const fs::path fill = volume.brick_path(0) / ".voldfs/fill";
  const unique_fd filling(::open(fill.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  ASSERT_TRUE(filling);
  ASSERT_EQ(as_user([&] {
              const std::string block(4096, 'x');
              while (::write(filling.get(), block.data(), block.size()) > 0) continue;
              return errno;
            }),
            ENOSPC);
  EXPECT_EQ(as_user([&] {
              for (int i = 0; i < 40; ++i) {
                const fs::path dir = work / ("d" + std::to_string(i));
                if (const int error = fails(::mkdir(dir.c_str(), 0755)); error != 0) return error;
                if (const int error = fails(::mkdir((dir / "sub").c_str(), 0755)); error != 0) return error;
                if (const int error = write_file(dir / "sub/f", 0); error != 0) return error;
              }
              return 0;
            }),
            0);
  fs::remove(fill);
  volume.unmount(0);
  EXPECT_EQ(volume.check_bricks(), 0) << volume.logs();
}

// Also where the kernel writes to the brick's file itself, with voldfs's rights (docs/limits.md).
TEST_F(FullDiskFault, UserFillsTheDisk_RootsReserveIsLeft) {
  using Way = std::pair<const char*, int>;
  for (const Way& way : {Way{"", 0}, Way{"transport=tcp", 0}, Way{"", O_DIRECT}, Way{"transport=tcp", O_DIRECT}}) {
    const char* const options = way.first;
    SCOPED_TRACE(way.second);
    MountedVolume volume(
        MountedVolume::Options{.bricks = 1, .brick_flags = {"--min_free=0"}, .disk_mib = {64}, .reserve_percent = 20});
    const fs::path file = volume.mount(options) / "f";
    ASSERT_EQ(write_file(file, 0), 0);
    ASSERT_EQ(fails(::chmod(file.c_str(), 0666)), 0);
    struct statvfs disk {};
    ASSERT_EQ(::statvfs(volume.brick_path(0).c_str(), &disk), 0);
    const auto reserve = disk.f_bfree - disk.f_bavail;
    ASSERT_GT(reserve, 0u);
    Child user([&] {
      if (::setgid(1234) != 0 || ::setuid(1234) != 0) return 1;
      alignas(4096) static const char piece[64 << 10] = {};
      const int fd = ::open(file.c_str(), O_WRONLY | O_CLOEXEC | way.second);
      while (::write(fd, piece, sizeof piece) > 0) continue;
      return errno == ENOSPC ? 0 : 2;
    });
    EXPECT_EQ(user.wait(60'000), 0) << options;
    ASSERT_EQ(::statvfs(volume.brick_path(0).c_str(), &disk), 0);
    EXPECT_GE(disk.f_bfree, reserve * 9 / 10) << options;
  }
}

TEST(FullDisk, BricksOnOneFileSystem_CountOnce) {
  MountedVolume volume(MountedVolume::Options{3, {}, {0, 0, 64}});
  const fs::path mount = volume.mount();
  struct statvfs of_volume {};
  struct statvfs of_shared {};
  struct statvfs of_own {};
  ASSERT_EQ(::statvfs(mount.c_str(), &of_volume), 0);
  ASSERT_EQ(::statvfs(volume.brick_path(0).c_str(), &of_shared), 0);
  ASSERT_EQ(::statvfs(volume.brick_path(2).c_str(), &of_own), 0);
  const auto bytes = [](const struct statvfs& stat) { return double(stat.f_blocks) * double(stat.f_frsize); };
  EXPECT_NEAR(bytes(of_volume), bytes(of_shared) + bytes(of_own), 2.0 * double(of_volume.f_frsize));
}

}  // namespace
}  // namespace voldfs::test
