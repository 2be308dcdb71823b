#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstring>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/machine.h"
#include "tests/lib/mount.h"
#include "tests/mount/shrunk.h"

// Files opened O_DIRECT by way of the daemon: their reads and writes go beside the kernel's pages, and beside each
// other.
namespace voldfs::test {
namespace {

constexpr int kDirectWaitMs = 20'000;
constexpr size_t kBlock = 4096;

struct Free {
  void operator()(char* block) const { std::free(block); }
};
std::unique_ptr<char, Free> block_of(char letter) {
  std::unique_ptr<char, Free> block(static_cast<char*>(std::aligned_alloc(kBlock, kBlock)));
  std::memset(block.get(), letter, kBlock);
  return block;
}

class DirectIo : public testing::TestWithParam<const char*> {
 protected:
  MountedVolume volume_{1};
  const std::string path_ = volume_.mount(GetParam()) / "file";

  unique_fd open(int flags) const { return unique_fd(::open(path_.c_str(), flags | O_CLOEXEC, 0644)); }
  char letter_at(int fd, size_t index) const {
    const auto block = block_of(0);
    EXPECT_EQ(::pread(fd, block.get(), kBlock, static_cast<off_t>(index * kBlock)), static_cast<ssize_t>(kBlock));
    return *block;
  }
};
INSTANTIATE_TEST_SUITE_P(All, DirectIo, testing::Values("passthrough=off", "transport=tcp"),
                         [](const auto& info) { return std::string(info.index == 0 ? "Local" : "Tcp"); });

using DirectIoEnd = DirectIo;
INSTANTIATE_TEST_SUITE_P(All, DirectIoEnd, testing::Values("passthrough=on", "transport=tcp"),
                         [](const auto& info) { return std::string(info.index == 0 ? "Passthrough" : "Tcp"); });

// As dd(1) does it: what is left at the end of a stream is written without O_DIRECT.
TEST_P(DirectIoEnd, NotAligned_IsWrittenWithoutTheFlag) {
  for (const int access : {O_WRONLY, O_RDWR}) {  // the latter with seek=
    const unique_fd fd = open(O_CREAT | O_TRUNC | O_DIRECT | access);
    ASSERT_TRUE(fd);
    const auto block = block_of('a');
    ASSERT_EQ(::write(fd.get(), block.get(), kBlock), static_cast<ssize_t>(kBlock));
    ASSERT_EQ(::fcntl(fd.get(), F_SETFL, 0), 0);
    EXPECT_EQ(::write(fd.get(), "end", 3), 3) << std::strerror(errno);
    char end[4] = {};
    EXPECT_EQ(::pread(open(O_RDONLY).get(), end, sizeof end, kBlock), 3);
    EXPECT_STREQ(end, "end");
  }
}

// What the brick's ext4 has of the file.
class DirectIoAtBrick : public testing::TestWithParam<const char*> {
 protected:
  static constexpr size_t kBlocks = 64, kSize = kBlocks * kBlock;

  size_t cached_pages() const {
    const unique_fd fd(::open(at_brick_.c_str(), O_RDONLY | O_CLOEXEC));
    void* const at = ::mmap(nullptr, kSize, PROT_READ, MAP_SHARED, fd.get(), 0);
    std::vector<unsigned char> pages(kSize / static_cast<size_t>(::getpagesize()));
    EXPECT_EQ(::mincore(at, kSize, pages.data()), 0);
    ::munmap(at, kSize);
    return static_cast<size_t>(std::ranges::count_if(pages, [](unsigned char page) { return page & 1; }));
  }
  // Until then its first block has no place there, or an unwritten one.
  bool has_reached_disk() const {
    const unique_fd fd(::open(at_brick_.c_str(), O_RDONLY | O_CLOEXEC));
    alignas(fiemap) std::byte room[sizeof(fiemap) + sizeof(fiemap_extent)] = {};
    auto* const map = reinterpret_cast<fiemap*>(room);
    map->fm_length = kBlock, map->fm_extent_count = 1;
    EXPECT_EQ(::ioctl(fd.get(), FS_IOC_FIEMAP, map), 0);
    constexpr uint32_t kNotYet = FIEMAP_EXTENT_DELALLOC | FIEMAP_EXTENT_UNWRITTEN;
    return map->fm_mapped_extents == 1 && !(map->fm_extents[0].fe_flags & kNotYet);
  }

  MountedVolume volume_{MountedVolume::Options{.bricks = 1, .disk_mib = {64}}};
  const std::string path_ = volume_.mount(GetParam()) / "file", at_brick_ = volume_.brick_path(0) / "file";
  const unique_fd fd_{::open(path_.c_str(), O_CREAT | O_RDWR | O_DIRECT | O_CLOEXEC, 0644)};
  const std::unique_ptr<char, Free> data_{static_cast<char*>(std::aligned_alloc(kBlock, kSize))};
};
INSTANTIATE_TEST_SUITE_P(All, DirectIoAtBrick, testing::Values("passthrough=on", "passthrough=off", "transport=tcp"),
                         [](const auto& info) {
                           return std::string(std::array{"Local", "Daemon", "Tcp"}[info.index]);
                         });

TEST_P(DirectIoAtBrick, Aligned_GoesPastItsCache) {
  for (const size_t size : {kBlock, kSize}) {
    std::memset(data_.get(), 'a', size);
    ASSERT_EQ(::pwrite(fd_.get(), data_.get(), size, 0), static_cast<ssize_t>(size));
    EXPECT_TRUE(has_reached_disk());
    std::memset(data_.get(), 0, size);
    ASSERT_EQ(::pread(fd_.get(), data_.get(), size, 0), static_cast<ssize_t>(size));
    EXPECT_EQ(std::string_view(data_.get(), size), std::string(size, 'a'));
    EXPECT_EQ(cached_pages(), 0u) << size;
  }
}

TEST_P(DirectIoAtBrick, NotAligned_ReachesItsDiskAllTheSame) {
  ASSERT_EQ(::pwrite(fd_.get(), "odd", 3, 5), 3);
  EXPECT_TRUE(has_reached_disk());
  ASSERT_EQ(::pread(fd_.get(), data_.get(), 100, 5), 3);
  EXPECT_EQ(std::string_view(data_.get(), 3), "odd");
  EXPECT_EQ(::pread(fd_.get(), data_.get(), kBlock, 0), 8);  // aligned, over an end that is not
}

TEST_P(DirectIoAtBrick, FlagIsTakenOffAndSet_CountsFromThenOn) {
  std::memset(data_.get(), 'a', kSize);
  ASSERT_EQ(::fcntl(fd_.get(), F_SETFL, 0), 0);
  ASSERT_EQ(::pwrite(fd_.get(), data_.get(), kSize, 0), static_cast<ssize_t>(kSize));
  EXPECT_GT(cached_pages(), 0u);
  ASSERT_EQ(::fcntl(fd_.get(), F_SETFL, O_DIRECT), 0);
  ASSERT_EQ(::pwrite(fd_.get(), data_.get(), kSize, 0), static_cast<ssize_t>(kSize));
  EXPECT_EQ(cached_pages(), 0u);
}

TEST_P(DirectIoAtBrick, FileHasNoNameAnyMore_IsAppendedToAndRead) {
  ASSERT_EQ(::unlink(path_.c_str()), 0);
  ASSERT_EQ(::fcntl(fd_.get(), F_SETFL, O_DIRECT | O_APPEND), 0);
  for (const size_t size : {kBlock, size_t{3}, kBlock})
    ASSERT_EQ(::write(fd_.get(), block_of('a').get(), size), static_cast<ssize_t>(size));
  ASSERT_EQ(::pread(fd_.get(), data_.get(), kSize, 0), static_cast<ssize_t>(2 * kBlock + 3));
  EXPECT_EQ(std::string_view(data_.get(), 2 * kBlock + 3), std::string(2 * kBlock + 3, 'a'));
}

TEST(DirectIoLocal, Aligned_AsksNoBrick) {
  if (!kernel_has_passthrough()) GTEST_SKIP() << "no FUSE passthrough in this kernel";
  MountedVolume volume{1};
  const std::string path = volume.mount("passthrough=on") / "file";
  const unique_fd fd(::open(path.c_str(), O_CREAT | O_RDWR | O_DIRECT | O_CLOEXEC, 0644));
  const auto round_trips = [&] { return volume.mount_status(0)["bricks"][0]["round_trips"].get<uint64_t>(); };
  const uint64_t before = round_trips();
  const auto block = block_of('a');
  for (off_t at = 0; at < 20 * off_t{kBlock}; at += kBlock) {
    ASSERT_EQ(::pwrite(fd.get(), block.get(), kBlock, at), static_cast<ssize_t>(kBlock));
    ASSERT_EQ(::pread(fd.get(), block.get(), kBlock, at), static_cast<ssize_t>(kBlock));
  }
  EXPECT_LT(round_trips() - before, 5u);
}

TEST_P(DirectIo, WritesOfOneFile_AreUnderWayAtOnce) {
  constexpr size_t kWriters = 4;
  const unique_fd fd = open(O_CREAT | O_RDWR | O_DIRECT);
  ASSERT_TRUE(fd);
  ASSERT_EQ(::ftruncate(fd.get(), kWriters * kBlock), 0);
  const uint64_t before = volume_.requests(0, "write");
  ASSERT_EQ(::kill(volume_.brick(0).pid(), SIGSTOP), 0);
  std::vector<std::thread> writers;
  for (size_t i = 0; i < kWriters; ++i)
    writers.emplace_back([&, i] {
      const auto block = block_of(static_cast<char>('a' + i));
      EXPECT_EQ(::pwrite(fd.get(), block.get(), kBlock, static_cast<off_t>(i * kBlock)), static_cast<ssize_t>(kBlock));
    });
  // None of them is answered.
  EXPECT_TRUE(wait_until(kDirectWaitMs, [&] { return volume_.requests(0, "write") == before + kWriters; }))
      << volume_.logs();
  ASSERT_EQ(::kill(volume_.brick(0).pid(), SIGCONT), 0);
  for (std::thread& writer : writers) writer.join();
  for (size_t i = 0; i < kWriters; ++i) EXPECT_EQ(letter_at(fd.get(), i), static_cast<char>('a' + i));
}

TEST_P(DirectIo, BesidePagesAndMappings_AllSeeTheSame) {
  const unique_fd direct = open(O_CREAT | O_RDWR | O_DIRECT), cached = open(O_RDWR);
  ASSERT_TRUE(direct && cached);
  ASSERT_EQ(::ftruncate(cached.get(), 2 * kBlock), 0);
  void* const at = ::mmap(nullptr, 2 * kBlock, PROT_READ | PROT_WRITE, MAP_SHARED, direct.get(), 0);
  ASSERT_NE(at, MAP_FAILED);
  auto* const mapped = static_cast<volatile char*>(at);
  for (char letter = 'a'; letter <= 'z'; ++letter) {
    const auto block = block_of(letter);
    ASSERT_EQ(::pwrite(direct.get(), block.get(), kBlock, 0), static_cast<ssize_t>(kBlock));
    EXPECT_EQ(letter_at(cached.get(), 0), letter);
    EXPECT_EQ(mapped[0], letter);
    EXPECT_EQ(letter_at(open(O_RDONLY).get(), 0), letter);
    mapped[kBlock] = letter;  // a dirty page
    EXPECT_EQ(letter_at(direct.get(), 1), letter);
    EXPECT_EQ(letter_at(open(O_RDONLY | O_DIRECT).get(), 1), letter);
    ASSERT_EQ(::pwrite(cached.get(), block.get(), kBlock, kBlock), static_cast<ssize_t>(kBlock));
    EXPECT_EQ(letter_at(direct.get(), 1), letter);
  }
  ::munmap(at, 2 * kBlock);
}

// Who reads all the time brings pages into the kernel while the brick still writes: they do not stay.
TEST_P(DirectIo, BesideReaders_WhatTheyReadMeanwhileDoesNotStay) {
  constexpr size_t kSize = 160 * kBlock;
  const unique_fd direct = open(O_CREAT | O_RDWR | O_DIRECT), cached = open(O_RDONLY);
  ASSERT_TRUE(direct && cached);
  const std::unique_ptr<char, Free> out(static_cast<char*>(std::aligned_alloc(kBlock, kSize)));
  std::atomic<bool> over = false;
  std::vector<std::thread> readers;
  for (int i = 0; i < 2; ++i)
    readers.emplace_back([&] {
      std::string in(kSize, 0);
      while (!over) EXPECT_GE(::pread(cached.get(), in.data(), kSize, 0), 0);
    });
  std::string in(kSize, 0);
  const auto reads_new = [&] {
    return ::pread(cached.get(), in.data(), kSize, 0) == static_cast<ssize_t>(kSize) &&
           std::memcmp(in.data(), out.get(), kSize) == 0;
  };
  bool is_new = true;
  for (int i = 0; i < shrunk(300) && is_new; ++i) {
    std::memset(out.get(), 'a' + i % 26, kSize);
    EXPECT_EQ(::pwrite(direct.get(), out.get(), kSize, 0), static_cast<ssize_t>(kSize));
    is_new = wait_until(kDirectWaitMs, reads_new);
  }
  over = true;
  for (std::thread& reader : readers) reader.join();
  EXPECT_TRUE(is_new) << volume_.logs();
}

}  // namespace
}  // namespace voldfs::test
