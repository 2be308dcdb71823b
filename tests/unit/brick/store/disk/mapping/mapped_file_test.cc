#include "brick/store/disk/mapping/mapped_file.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include <cstring>
#include <filesystem>
#include <fstream>

#include "tests/lib/machine.h"
#include "tests/unit/brick/store/loop_disk.h"

namespace voldfs::store {
namespace {

constexpr size_t kBytes = 1 << 20;

// On a file system that may write to other blocks than before, and is full from the moment on that a test says.
class MappedFile : public testing::TestWithParam<const char*> {
 protected:
  MappedFile() { std::filesystem::create_directory(disk_.path() + "/tmp"); }

  static bool stores_need_room() { return GetParam() == std::string("btrfs") && !test::kernel_is_at_least(6, 17); }
  void fill_disk() {
    const unique_fd fd(::open((disk_.path() + "/rest").c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600));
    ASSERT_EQ(::syncfs(fd.get()), 0);
    off_t end = 0;
    for (off_t size = 1 << 26; size >= 4096; size /= 2)
      while (::fallocate(fd.get(), 0, end, size) == 0) end += size;
    ASSERT_GT(end, 0);
  }
  void copy_by_reflink() {
    // btrfs shares blocks between files of the same kind alone; others know no such flag.
    const std::string& path = disk_.path();
    ASSERT_EQ(
        std::system(("chattr -f +C " + path + "; cp --reflink=always " + path + "/file " + path + "/copy").c_str()), 0);
  }
  // A process's, which ends.
  void write(char value) {
    void* const memory = map();
    ASSERT_EQ(store_to(memory, value), 0);
    ::munmap(memory, kBytes);
  }
  // What a process that does it ends with: 0, or by SIGBUS.
  int store_to(void* memory, char value) {
    const pid_t child = ::fork();
    if (child == 0) {
      std::memset(memory, value, kBytes);
      ::_exit(0);
    }
    int status = -1;
    EXPECT_EQ(::waitpid(child, &status, 0), child);
    return status;
  }
  void* map() {
    const auto memory = map_file(dir_.get(), "file", kBytes);
    EXPECT_TRUE(memory.has_value());
    return memory ? *memory : nullptr;
  }

  LoopDisk disk_{GetParam()};
  const unique_fd dir_{::open(disk_.path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
};

TEST_P(MappedFile, DiskIsFull_CanBeWrittenOver) {
  if (stores_need_room()) GTEST_SKIP() << "needs Linux 6.17";
  write(1);
  void* const memory = map();
  fill_disk();
  EXPECT_EQ(store_to(memory, 2), 0);
  EXPECT_EQ(*static_cast<char*>(memory), 2);
  ::munmap(memory, kBytes);
}

TEST_P(MappedFile, DiskIsFullAlready_CanBeWrittenOver) {
  write(1);
  fill_disk();
  void* const memory = map();
  EXPECT_EQ(*static_cast<char*>(memory), 1);
  EXPECT_EQ(store_to(memory, 2), 0);
  ::munmap(memory, kBytes);
}

TEST_P(MappedFile, MadeWithoutCare_ThenTheDiskIsFull_CanBeWrittenOver) {
  if (stores_need_room()) GTEST_SKIP() << "needs Linux 6.17";
  std::ofstream(disk_.path() + "/file") << std::string(kBytes, 1);
  void* const memory = map();
  EXPECT_EQ(*static_cast<char*>(memory), 1);
  fill_disk();
  EXPECT_EQ(store_to(memory, 2), 0);
  ::munmap(memory, kBytes);
}

TEST_P(MappedFile, OfABrickCopiedByReflink_ThenTheDiskIsFull_CanBeWrittenOver) {
  if (stores_need_room()) GTEST_SKIP() << "needs Linux 6.17";
  write(1);
  copy_by_reflink();
  void* const memory = map();
  EXPECT_EQ(*static_cast<char*>(memory), 1);
  fill_disk();
  EXPECT_EQ(store_to(memory, 2), 0);
  EXPECT_EQ(*static_cast<char*>(memory), 2);
  ::munmap(memory, kBytes);
}

TEST_P(MappedFile, OfABrickCopiedByReflink_DiskIsFullAlready_GoesOnAsMemory) {
  write(1);
  copy_by_reflink();
  fill_disk();
  void* const memory = map();
  EXPECT_EQ(*static_cast<char*>(memory), 1);
  EXPECT_EQ(store_to(memory, 2), 0);
  ::munmap(memory, kBytes);
}

INSTANTIATE_TEST_SUITE_P(Disks, MappedFile, testing::Values("btrfs", "xfs"),
                         [](const auto& info) { return info.param; });

}  // namespace
}  // namespace voldfs::store
