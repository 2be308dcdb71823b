#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <string>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/mount/shrunk.h"

// lru-limit=: how many files and directories a mount remembers for the kernel.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

constexpr int kForgetWaitMs = 60'000, kFiles = 20'000, kDirectories = 20;

// Whether the kernel is one before 6.18 (tests/lib/older_kernel.c).
class NodeLimit : public testing::TestWithParam<bool> {
 protected:
  static std::string mount_limited(MountedVolume& volume) {
    const fs::path library = fs::read_symlink("/proc/self/exe").parent_path() / "libolder_kernel.so";
    EXPECT_TRUE(fs::exists(library)) << library;
    if (GetParam()) ::setenv("LD_PRELOAD", library.c_str(), 1);
    // Built with the address sanitizer, a program otherwise insists on coming before what is preloaded.
    const char* const sanitizer = ::getenv("ASAN_OPTIONS");
    ::setenv("ASAN_OPTIONS", ((sanitizer ? sanitizer : "") + std::string(":verify_asan_link_order=0")).c_str(), 1);
    const std::string path = volume.mount("lru-limit=1000");
    ::unsetenv("LD_PRELOAD");
    return path;
  }
};

TEST_P(NodeLimit, OfManyFilesThoseInUseStay_AndAllAreAsTheyWere) {
  MountedVolume volume;
  const std::string mount = mount_limited(volume);
  const auto directory = [&](int i) { return mount + "/d" + std::to_string(i % kDirectories); };
  const auto path = [&](int i) { return directory(i) + "/f" + std::to_string(i); };
  for (int i = 0; i < kDirectories; ++i) ASSERT_EQ(fails(::mkdir(directory(i).c_str(), 0755)), 0);
  ASSERT_EQ(write_file(path(0), 10), 0);
  const unique_fd open(::open(path(0).c_str(), O_RDONLY | O_CLOEXEC));
  const fs::path before = fs::current_path();
  fs::current_path(directory(1));
  std::vector<ino_t> inodes;
  struct stat stat {};
  for (int i = 0; i < shrunk(kFiles); ++i) {
    EXPECT_EQ(i == 0 ? 0 : write_file(path(i), 0), 0) << i;
    EXPECT_EQ(fails(::stat(path(i).c_str(), &stat)), 0) << i;
    inodes.push_back(stat.st_ino);
  }
  const auto nodes = [&] { return volume.mount_status(0)["nodes"].get<int>(); };
  EXPECT_TRUE(wait_until(kForgetWaitMs, [&] { return nodes() < 1'250; })) << nodes();

  char text[20];
  EXPECT_EQ(::pread(open.get(), text, sizeof text, 0), 10);
  EXPECT_EQ(fs::current_path(), directory(1));
  EXPECT_EQ(fails(::stat("f1", &stat)), 0);
  for (int i = 0; i < shrunk(kFiles); ++i) {
    EXPECT_EQ(fails(::stat(path(i).c_str(), &stat)), 0) << i;
    EXPECT_EQ(stat.st_ino, inodes[static_cast<size_t>(i)]) << i;
  }
  fs::current_path(before);
}

INSTANTIATE_TEST_SUITE_P(Kernel, NodeLimit, testing::Bool(),
                         [](const auto& info) { return info.param ? "Older" : "Newest"; });

}  // namespace
}  // namespace voldfs::test
