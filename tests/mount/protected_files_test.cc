#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <string>
#include <tuple>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/mount/calls.h"
#include "tests/mount/shrunk.h"

// Immutable and append-only files (chattr(1)). The kernel does not know of these flags, and the brick's file system
// guards the file alone, not a name of it on another brick.
namespace voldfs::test {
namespace {

int set_flag(const unique_fd& file, long flag, bool is_on) {
  long flags = 0;
  if (::ioctl(file.get(), FS_IOC_GETFLAGS, &flags) != 0) return errno;
  flags = is_on ? flags | flag : flags & ~flag;
  return fails(::ioctl(file.get(), FS_IOC_SETFLAGS, &flags));
}

int rename(const std::string& from, const std::string& to, unsigned flags = 0) {
  return fails(::renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), flags));
}

// In each new directory the names lie on other bricks, and two of three renames leave a stub.
TEST(ProtectedFiles, WhereverTheirNamesLie_KeepThem) {
  MountedVolume volume(3);
  const std::string mount = volume.mount(), other_mount = volume.mount();
  for (int round = 0; round < 60 && !HasFailure(); ++round) {
    const long flag = round % 2 == 0 ? FS_IMMUTABLE_FL : FS_APPEND_FL;
    const std::string path = "/" + std::to_string(round), dir = mount + path, kept = dir + "/kept";
    ASSERT_EQ(::mkdir(dir.c_str(), 0755), 0);
    make_file(dir + "/first", "kept"), make_file(dir + "/other", "other");
    ASSERT_EQ(rename(dir + "/first", kept), 0);
    const unique_fd file(::open(kept.c_str(), O_RDONLY));
    ASSERT_EQ(set_flag(file, flag, true), 0);
    EXPECT_EQ(rename(kept, dir + "/new"), EPERM);
    EXPECT_EQ(rename(kept, dir + "/other"), EPERM);
    EXPECT_EQ(rename(dir + "/other", kept), EPERM);
    EXPECT_EQ(rename(kept, dir + "/other", RENAME_EXCHANGE), EPERM);
    EXPECT_EQ(rename(dir + "/other", kept, RENAME_EXCHANGE), EPERM);
    EXPECT_EQ(fails(::link(kept.c_str(), (dir + "/new").c_str())), EPERM);
    EXPECT_EQ(fails(::unlink(kept.c_str())), EPERM);
    EXPECT_EQ(listing(other_mount + path), listing(dir));
    EXPECT_EQ(file_of(other_mount + path + "/kept"), "kept");
    EXPECT_EQ(file_of(other_mount + path + "/other"), "other");
    EXPECT_EQ(set_flag(file, flag, false), 0);
    EXPECT_EQ(rename(kept, dir + "/new"), 0);
    EXPECT_EQ(fails(::unlink((dir + "/new").c_str())), 0);
  }
}

TEST(ProtectedFiles, AppendOnly_StoresIntoAMapping_ChangeNothing) {
  MountedVolume volume(1);
  for (const char* options : {"", "transport=tcp"}) {
    const std::string name = std::string("file") + options, path = volume.mount(options) / name;
    make_file(path, "kept");
    ASSERT_EQ(set_flag(unique_fd(::open(path.c_str(), O_RDONLY)), FS_APPEND_FL, true), 0);
    // The kernel has told of all closes: an open from before would still be passed through.
    const size_t mount = *options == 0 ? 0 : 1;
    ASSERT_TRUE(wait_until(20'000, [&] {
      return volume.requests(mount, "release") == volume.requests(mount, "open") + volume.requests(mount, "create");
    }));
    const unique_fd file(::open(path.c_str(), O_RDWR | O_APPEND));
    void* const mapped = ::mmap(nullptr, 4, PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), 0);
    ASSERT_NE(mapped, MAP_FAILED);
    *static_cast<char*>(mapped) = 'X';
    EXPECT_NE(::msync(mapped, 4, MS_SYNC), 0);
    ::munmap(mapped, 4);
    EXPECT_EQ(file_of(volume.brick_path(0) / name), "kept");
    EXPECT_EQ(set_flag(file, FS_APPEND_FL, false), 0);
  }
}

TEST(ProtectedFiles, FlagIsSet_StatShowsTheNewChangeTime) {
  MountedVolume volume;
  const std::string path = volume.mount() / "file";
  ASSERT_EQ(write_file(path, 1), 0);
  const unique_fd file(::open(path.c_str(), O_RDONLY));
  const auto change_time = [&file](int flags) {
    struct statx is {};
    EXPECT_EQ(::statx(file.get(), "", AT_EMPTY_PATH | flags, STATX_BASIC_STATS, &is), 0);
    return std::tuple(is.stx_ctime.tv_sec, is.stx_ctime.tv_nsec);
  };
  for (int round = 0; round < shrunk(200); ++round) {
    ASSERT_EQ(set_flag(file, FS_IMMUTABLE_FL, round % 2 == 0), 0);
    const auto shown = change_time(0);
    ASSERT_EQ(shown, change_time(AT_STATX_FORCE_SYNC));
  }
}

}  // namespace
}  // namespace voldfs::test
