#include <fcntl.h>
#include <gtest/gtest.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"

// How long names and paths may be, how large a file, and how many names it may have.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;
using Clock = std::chrono::steady_clock;

TEST(Sizes, Names_Of255Bytes_AndNoLonger) {
  MountedVolume volume(2);
  const fs::path mount = volume.mount();
  struct stat stat {};
  for (int i = 0; i < 16; ++i) {
    const std::string longest = std::string(1, static_cast<char>('a' + i)) + std::string(NAME_MAX - 1, 'n');
    const std::string other = std::string(1, static_cast<char>('a' + i)) + std::string(NAME_MAX - 1, 'o');
    EXPECT_EQ(write_file(mount / longest, 10), 0);
    EXPECT_EQ(fails(::rename((mount / longest).c_str(), (mount / other).c_str())), 0);
    EXPECT_EQ(fails(::link((mount / other).c_str(), (mount / longest).c_str())), 0);
    EXPECT_EQ(fails(::stat((mount / longest).c_str(), &stat)), 0);
    EXPECT_EQ(stat.st_nlink, 2u);
    EXPECT_EQ(fails(::unlink((mount / other).c_str())), 0);
    EXPECT_EQ(fails(::mkdir((mount / other).c_str(), 0755)), 0);
    EXPECT_EQ(write_file(mount / other / longest, 10), 0);
    EXPECT_EQ(write_file(mount / (longest + "x"), 10), ENAMETOOLONG);
    EXPECT_EQ(fails(::mkdir((mount / (longest + "x")).c_str(), 0755)), ENAMETOOLONG);
  }
  EXPECT_EQ(std::distance(fs::directory_iterator(mount), fs::directory_iterator()), 32);
  volume.unmount(0);
  EXPECT_EQ(volume.check_bricks(), 0) << volume.logs();
}

// Down to a path of some `length` bytes below `root`, each component of 200 at most.
void descend(const fs::path& root, size_t length, std::string& path, std::vector<unique_fd>& dirs) {
  dirs.emplace_back(::open(root.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  path = root.string();
  while (path.size() + 2 < length) {
    const std::string name(std::min<size_t>(200, length - path.size() - 2), static_cast<char>('a' + dirs.size() % 26));
    ASSERT_EQ(fails(::mkdirat(dirs.back().get(), name.c_str(), 0755)), 0) << path.size();
    dirs.emplace_back(::openat(dirs.back().get(), name.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    ASSERT_TRUE(dirs.back()) << path.size();
    path += "/" + name;
  }
}

TEST(Sizes, Paths_OfPathMaxAndBeyond) {
  MountedVolume volume(2);
  const fs::path mount = volume.mount();
  std::string path;
  std::vector<unique_fd> dirs;
  ASSERT_NO_FATAL_FAILURE(descend(mount, PATH_MAX - 4, path, dirs));
  path += "/" + std::string(PATH_MAX - 1 - path.size() - 1, 'f');
  ASSERT_EQ(path.size(), size_t{PATH_MAX - 1});
  struct stat stat {};
  EXPECT_EQ(write_file(path, 10), 0);
  EXPECT_EQ(fails(::stat(path.c_str(), &stat)), 0);
  EXPECT_EQ(stat.st_size, 10);
  std::string renamed = path;
  renamed.back() = 'g';
  EXPECT_EQ(fails(::rename(path.c_str(), renamed.c_str())), 0);
  EXPECT_EQ(fails(::stat((renamed + "x").c_str(), &stat)), ENAMETOOLONG);
  // Three times as deep, by descriptors: as on a local file system, no path leads there.
  for (int i = 0; i < 40; ++i) {
    const std::string name(200, static_cast<char>('A' + i % 26));
    ASSERT_EQ(fails(::mkdirat(dirs.back().get(), name.c_str(), 0755)), 0) << i;
    ASSERT_EQ(fails(::mkdirat(dirs.back().get(), "beside", 0755)), 0) << i;
    unique_fd file(::openat(dirs.back().get(), "file", O_CREAT | O_RDWR | O_CLOEXEC, 0644));
    ASSERT_TRUE(file) << i << ": " << std::strerror(errno);
    EXPECT_EQ(::write(file.get(), "deep", 4), 4) << i;
    dirs.emplace_back(::openat(dirs.back().get(), name.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    ASSERT_TRUE(dirs.back()) << i << ": " << std::strerror(errno);
  }
  dirs.clear();
  EXPECT_EQ(std::system(("rm -r " + (mount / std::string(200, 'b')).string()).c_str()),
            0);  // rm(1) goes by descriptors too
  EXPECT_TRUE(fs::is_empty(mount));
  volume.unmount(0);
  EXPECT_EQ(volume.check_bricks(), 0) << volume.logs();
}

TEST(Sizes, SparseFile_OfEightTebibytes) {
  MountedVolume volume(MountedVolume::Options{1, {}, {64}});
  const fs::path mounts[] = {volume.mount(), volume.mount("transport=tcp")};
  constexpr off_t kSize = off_t{8} << 40;
  const std::string text = "at the end";
  for (const fs::path& mount : mounts) {
    const fs::path path = mount / "sparse";
    unique_fd fd(::open(path.c_str(), O_CREAT | O_TRUNC | O_RDWR | O_CLOEXEC, 0644));
    ASSERT_TRUE(fd);
    ASSERT_EQ(fails(::ftruncate(fd.get(), kSize)), 0);
    const off_t at = kSize - static_cast<off_t>(text.size());
    ASSERT_EQ(::pwrite(fd.get(), text.data(), text.size(), at), static_cast<ssize_t>(text.size()));
    struct stat stat {};
    ASSERT_EQ(fails(::stat(path.c_str(), &stat)), 0);
    EXPECT_EQ(stat.st_size, kSize);
    EXPECT_LT(stat.st_blocks, 64);
    EXPECT_EQ(::lseek(fd.get(), 0, SEEK_DATA), at & ~off_t{4095});
    EXPECT_EQ(::lseek(fd.get(), at, SEEK_HOLE), kSize);
    std::string found(text.size(), 0);
    unique_fd again(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    EXPECT_EQ(::pread(again.get(), found.data(), found.size(), at), static_cast<ssize_t>(text.size()));
    EXPECT_EQ(found, text);
    EXPECT_EQ(::pread(again.get(), found.data(), 1, kSize / 2), 1);
    EXPECT_EQ(found[0], 0);
  }
}

TEST(SizesSlow, HardLinks_AsManyAsTheDiskAllows) {
  MountedVolume volume(
      MountedVolume::Options{2, {}, {1024, 1024}});  // an inode for each stub, of about every second name
  const int links_max = volume.file_system() == "btrfs" ? 65'535 : 65'000;
  const fs::path mount = volume.mount();
  ASSERT_EQ(fails(::mkdir((mount / "d").c_str(), 0755)), 0);
  ASSERT_EQ(write_file(mount / "d/file", 10), 0);
  const auto begin = Clock::now();
  const auto name = [&](int i) { return mount / "d" / ("link" + std::to_string(i)); };
  int links = 1, error = 0;
  while (links <= links_max && (error = fails(::link((mount / "d/file").c_str(), name(links).c_str()))) == 0) ++links;
  const auto took = [&begin] {
    return std::to_string(std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now() - begin).count());
  };
  RecordProperty("link_ms", took());
  EXPECT_EQ(error, EMLINK);
  EXPECT_EQ(links, links_max);
  struct stat stat {};
  for (const int i : {1, links / 2, links - 1}) {
    ASSERT_EQ(fails(::stat(name(i).c_str(), &stat)), 0) << i;
    EXPECT_EQ(stat.st_nlink, static_cast<nlink_t>(links)) << i;
  }
  EXPECT_EQ(fails(::stat(name(links).c_str(), &stat)), ENOENT);
  for (int i = 1; i < links; ++i) ASSERT_EQ(fails(::unlink(name(i).c_str())), 0) << i;
  RecordProperty("with_unlink_ms", took());
  ASSERT_EQ(fails(::stat((mount / "d/file").c_str(), &stat)), 0);
  EXPECT_EQ(stat.st_nlink, 1u);
  volume.unmount(0);
  EXPECT_EQ(volume.check_bricks(), 0) << volume.logs();
}

}  // namespace
}  // namespace voldfs::test
