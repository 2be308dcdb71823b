#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>

#include "brick/base/unique_fd.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"
#include "tests/lib/seed.h"

// Appends, O_DIRECT and direct-io-mode=on go past the kernel's page cache. These tests check that they agree with
// mappings and cached reads of the same file. Linux 6.1 leaves most of that work to the mount.
namespace voldfs::test {
namespace {

constexpr size_t kPageBytes = 4096;

// A mapping of the first page of a file.
class PageMapping {
 public:
  PageMapping(const unique_fd& fd, int protection, int flags)
      : at_(::mmap(nullptr, kPageBytes, protection, flags, fd.get(), 0)), error_(at_ == MAP_FAILED ? errno : 0) {}
  explicit PageMapping(const unique_fd& fd) : PageMapping(fd, PROT_READ | PROT_WRITE, MAP_SHARED) {}
  ~PageMapping() {
    if (error_ == 0) ::munmap(at_, kPageBytes);
  }
  PageMapping(const PageMapping&) = delete;
  PageMapping& operator=(const PageMapping&) = delete;

  [[nodiscard]] int error() const { return error_; }  // of mmap(2)
  void store(size_t offset, char letter) const { static_cast<volatile char*>(at_)[offset] = letter; }
  [[nodiscard]] std::string text(size_t size) const { return {static_cast<const char*>(at_), size}; }
  [[nodiscard]] bool sync() const { return ::msync(at_, kPageBytes, MS_SYNC) == 0; }

 private:
  void* const at_;
  const int error_;
};

// A buffer that is aligned for O_DIRECT.
template <size_t Size>
struct alignas(kPageBytes) AlignedBuffer {
  char bytes[Size];

  [[nodiscard]] std::string_view view() const { return {std::begin(bytes), std::end(bytes)}; }
};

bool write_whole(const unique_fd& fd, std::string_view text) {
  return ::write(fd.get(), text.data(), text.size()) == std::ssize(text);
}

std::string read_first_page(const unique_fd& fd) {
  std::string text(kPageBytes, 0);
  const ssize_t size = ::pread(fd.get(), text.data(), text.size(), 0);
  return size < 0 ? std::generic_category().message(errno) : text.substr(0, static_cast<size_t>(size));
}

unique_fd open_or_create(const std::filesystem::path& path, int flags) {
  unique_fd fd(::open(path.c_str(), flags | O_CREAT | O_CLOEXEC, 0644));
  EXPECT_TRUE(fd) << path << ": " << std::generic_category().message(errno);
  return fd;
}

class PageCoherence : public testing::TestWithParam<const char*> {
 protected:
  [[nodiscard]] unique_fd open(int flags) const { return open_or_create(path_, flags); }
  // Opens the file through a new mount.
  unique_fd open_elsewhere(int flags, const std::string& options = "") {
    return open_or_create(volume_.mount(GetParam() + options) / "file", flags);
  }
  [[nodiscard]] std::string at_brick() const { return read_text(volume_.brick_path(0) / "file"); }

 private:
  MountedVolume volume_{1};
  const std::filesystem::path path_ = volume_.mount(GetParam()) / "file";
};
INSTANTIATE_TEST_SUITE_P(All, PageCoherence, testing::Values("passthrough=off", "transport=tcp"),
                         [](const auto& info) { return std::string(info.index == 0 ? "Local" : "Tcp"); });

TEST_P(PageCoherence, Append_ToADirtyPage_IsSeenInTheMappingAndStays) {
  for (const bool is_set_later : {false, true}) {
    SCOPED_TRACE(is_set_later ? "O_APPEND by F_SETFL" : "O_APPEND by open");
    const unique_fd mapped = open(O_RDWR | O_TRUNC);
    ASSERT_TRUE(write_whole(mapped, "header.."));
    const unique_fd log = open(O_WRONLY | (is_set_later ? 0 : O_APPEND));
    ASSERT_EQ(::fcntl(log.get(), F_SETFL, O_APPEND), 0);
    const PageMapping mapping(mapped);
    ASSERT_EQ(mapping.error(), 0);
    mapping.store(0, 'H');
    ASSERT_TRUE(write_whole(log, "appended"));
    EXPECT_EQ(mapping.text(16), "Header..appended");
    ASSERT_TRUE(mapping.sync());
    EXPECT_EQ(at_brick(), "Header..appended");
  }
}

TEST_P(PageCoherence, Append_ToACleanPage_IsSeenInTheMapping) {
  const unique_fd log = open(O_WRONLY | O_APPEND);
  ASSERT_TRUE(write_whole(log, "header.."));
  const PageMapping mapping(open(O_RDONLY), PROT_READ, MAP_SHARED);
  ASSERT_EQ(mapping.error(), 0);
  ASSERT_EQ(mapping.text(8), "header..");
  ASSERT_TRUE(write_whole(log, "appended"));
  EXPECT_EQ(mapping.text(16), "header..appended");
}

TEST_P(PageCoherence, Append_BehindAnotherMountsWithADirtyPage_KeepsBoth) {
  const unique_fd mapped = open(O_RDWR);
  ASSERT_TRUE(write_whole(mapped, "header.."));
  const unique_fd mine = open(O_WRONLY | O_APPEND);
  const unique_fd theirs = open_elsewhere(O_WRONLY | O_APPEND);
  const PageMapping mapping(mapped);
  ASSERT_EQ(mapping.error(), 0);
  mapping.store(0, 'H');
  ASSERT_TRUE(write_whole(theirs, "theirs.."));
  ASSERT_TRUE(write_whole(mine, "mine...."));
  ASSERT_TRUE(mapping.sync());
  EXPECT_EQ(at_brick(), "Header..theirs..mine....");
}

TEST_P(PageCoherence, Append_WhileAThreadStores_IsNeverZeroed) {
  constexpr int kAppends = 100;
  std::string expected = "Header..";
  const unique_fd mapped = open(O_RDWR);
  ASSERT_TRUE(write_whole(mapped, expected));
  const unique_fd log = open(O_WRONLY | O_APPEND);
  const PageMapping mapping(mapped);
  ASSERT_EQ(mapping.error(), 0);
  {
    const std::jthread storer([&mapping](const std::stop_token& stop) {
      for (; !stop.stop_requested(); std::this_thread::yield()) mapping.store(0, 'H');
    });
    for (int i = 0; i < kAppends; ++i) {
      ASSERT_TRUE(write_whole(log, "12345678"));
      expected += "12345678";
    }
  }
  ASSERT_TRUE(mapping.sync());
  EXPECT_EQ(at_brick(), expected);
}

TEST_P(PageCoherence, Stat_AfterAnotherMountsOverwriteAndAppend_RenewsTheMapping) {
  const unique_fd other = open_elsewhere(O_WRONLY, ",write-behind=off");
  ASSERT_TRUE(write_whole(other, std::string(64 * kPageBytes, 'a')));
  const unique_fd fd = open(O_RDONLY);
  const PageMapping mapping(fd, PROT_READ, MAP_SHARED);
  ASSERT_EQ(mapping.text(1), "a");
  ASSERT_EQ(::pwrite(other.get(), "b", 1, 0), 1);
  ASSERT_TRUE(write_whole(other, "more"));
  struct stat attr {};
  ASSERT_EQ(::fstat(fd.get(), &attr), 0);
  EXPECT_EQ(mapping.text(1), "b");
}

// The kernel takes a new size in before it drops the last page, which has zeros behind the old end.
TEST_P(PageCoherence, ReadBesideStat_WhileAnotherMountAppends_ReturnsNoZeros) {
  const unique_fd log = open_elsewhere(O_WRONLY | O_APPEND, ",write-behind=off");
  const unique_fd fd = open(O_RDONLY);
  std::atomic<int> wrong = 0;
  const std::jthread watcher([&](const std::stop_token& stop) {
    for (struct stat attr{}; !stop.stop_requested();) wrong += ::fstat(fd.get(), &attr) != 0 ? 1 : 0;
  });
  const std::jthread reader([&](const std::stop_token& stop) {
    std::string text(kPageBytes, 0);
    for (off_t last = 0; !stop.stop_requested();) {
      const ssize_t size = ::pread(fd.get(), text.data(), text.size(), last);
      wrong += size < 0 || text.find('\0') < static_cast<size_t>(size) ? 1 : 0;
      if (size > 0) last += size - 1;
    }
  });
  for (uint64_t left = environment("VOLDFS_ROUNDS", 2'000); left > 0; --left) ASSERT_TRUE(write_whole(log, "a line\n"));
  EXPECT_EQ(wrong, 0);
}

TEST_P(PageCoherence, AppendingDescriptor_ReadsStores_AndOverwritesThemWithoutTheFlag) {
  const unique_fd mapped = open(O_RDWR);
  ASSERT_TRUE(write_whole(mapped, "header.."));
  const unique_fd log = open(O_RDWR | O_APPEND);
  const PageMapping mapping(mapped);
  ASSERT_EQ(mapping.error(), 0);
  const auto reads_store = [&](char letter) {
    mapping.store(0, letter);
    return read_first_page(log) == letter + std::string("eader..");
  };
  // Before 6.6 a read misses a page that the kernel begins to write at that very moment (docs/consistency.md).
  EXPECT_TRUE(reads_store('a') || reads_store('b') || reads_store('c'));
  mapping.store(0, 'H');
  mapping.store(1, 'E');
  ASSERT_EQ(::fcntl(log.get(), F_SETFL, 0), 0);
  ASSERT_EQ(::pwrite(log.get(), "!!", 2, 6), 2);
  EXPECT_EQ(mapping.text(8), "HEader!!");
  ASSERT_TRUE(mapping.sync());
  EXPECT_EQ(at_brick(), "HEader!!");
}

// The kernel may begin to write a changed page at any time, also while the overwrite is on its way to the mount.
TEST_P(PageCoherence, Overwrite_PastAPageThatIsBeingWrittenBack_KeepsBoth) {
  const unique_fd mapped = open(O_RDWR);
  ASSERT_TRUE(write_whole(mapped, "header.."));
  const unique_fd log = open(O_RDWR | O_APPEND);
  ASSERT_EQ(::fcntl(log.get(), F_SETFL, 0), 0);
  const PageMapping mapping(mapped);
  ASSERT_EQ(mapping.error(), 0);
  const std::jthread flusher([&](const std::stop_token& stop) {
    for (; !stop.stop_requested(); std::this_thread::yield())
      ASSERT_EQ(::sync_file_range(mapped.get(), 0, 0, SYNC_FILE_RANGE_WRITE), 0);
  });
  std::string expected = "header..";
  for (uint64_t round = 0; round < environment("VOLDFS_ROUNDS", 300); ++round) {
    const size_t stored = round % expected.size(), overwritten = round / expected.size() % expected.size();
    expected[stored] = static_cast<char>('a' + round % 26);
    mapping.store(stored, expected[stored]);
    expected[overwritten] = static_cast<char>('A' + round % 26);
    ASSERT_EQ(::pwrite(log.get(), &expected[overwritten], 1, static_cast<off_t>(overwritten)), 1);
    ASSERT_EQ(mapping.text(expected.size()), expected) << "round " << round;
  }
  ASSERT_TRUE(mapping.sync());
  EXPECT_EQ(at_brick(), expected);
}

TEST_P(PageCoherence, AppendingDescriptor_SharedMapping_WorksOrIsRefused) {
  const unique_fd log = open(O_RDWR | O_APPEND);
  ASSERT_TRUE(write_whole(log, "header.."));
  const PageMapping mapping(log);
  if (mapping.error() != 0) {
    EXPECT_EQ(mapping.error(), ENODEV);  // before Linux 6.6
    return;
  }
  mapping.store(0, 'H');
  ASSERT_TRUE(write_whole(log, "appended"));
  ASSERT_TRUE(mapping.sync());
  EXPECT_EQ(at_brick(), "Header..appended");
}

TEST_P(PageCoherence, DirectDescriptor_IsMapped_AndItsWriteToADirtyPageStays) {
  const unique_fd direct = open(O_RDWR | O_DIRECT);
  ASSERT_EQ(::ftruncate(direct.get(), kPageBytes), 0);
  EXPECT_EQ(PageMapping(open(O_RDONLY | O_DIRECT), PROT_READ, MAP_SHARED).error(), 0);
  const PageMapping mapping(direct);
  ASSERT_EQ(mapping.error(), 0);
  mapping.store(0, 'H');
  AlignedBuffer<kPageBytes> block{};
  std::memset(block.bytes, 'd', kPageBytes);
  ASSERT_EQ(::pwrite(direct.get(), block.bytes, kPageBytes / 2, kPageBytes / 2), kPageBytes / 2);
  const std::string expected = "H" + std::string(kPageBytes / 2 - 1, 0) + std::string(kPageBytes / 2, 'd');
  EXPECT_EQ(mapping.text(kPageBytes), expected);
  ASSERT_TRUE(mapping.sync());
  EXPECT_EQ(at_brick(), expected);
}

TEST_P(PageCoherence, DirectRead_BehindAnotherMountsAppend_GetsIt) {
  const unique_fd direct = open(O_RDONLY | O_DIRECT);
  const unique_fd theirs = open_elsewhere(O_WRONLY | O_APPEND);
  AlignedBuffer<kPageBytes> block{};
  for (char letter = 'a'; letter <= 'j'; ++letter) {
    ASSERT_EQ(::read(direct.get(), block.bytes, kPageBytes), 0);
    ASSERT_TRUE(write_whole(theirs, std::string(kPageBytes, letter)));
    ASSERT_EQ(::read(direct.get(), block.bytes, kPageBytes), kPageBytes);
    EXPECT_EQ(block.view(), std::string(kPageBytes, letter));
  }
}

TEST_P(PageCoherence, DirectWrite_ThatFails_LeavesAnotherMountsData) {
  constexpr off_t kBeyondExt4 = off_t{1} << 50;
  const unique_fd theirs = open_elsewhere(O_WRONLY | O_APPEND);
  const AlignedBuffer<kPageBytes> block{};
  const unique_fd direct = open(O_RDWR | O_DIRECT);
  ASSERT_TRUE(write_whole(theirs, "theirs.."));
  ASSERT_EQ(::pwrite(direct.get(), block.bytes, kPageBytes, kBeyondExt4), -1);
  EXPECT_EQ(errno, EFBIG);
  EXPECT_EQ(at_brick(), "theirs..");
}

TEST_P(PageCoherence, DirectAppend_OfSeveralRequests_KeepsItsOrder) {
  constexpr size_t kSize = (8U << 20) + kPageBytes;
  const auto data = std::make_unique<AlignedBuffer<kSize>>();
  for (size_t at = 0; at < kSize; at += kPageBytes)
    std::memset(data->bytes + at, static_cast<int>(at / kPageBytes % 251), kPageBytes);
  for (const int flags_at_open : {O_DIRECT, O_APPEND, O_DIRECT | O_APPEND}) {
    const unique_fd log = open(O_WRONLY | O_TRUNC | flags_at_open);
    ASSERT_EQ(::fcntl(log.get(), F_SETFL, O_DIRECT | O_APPEND), 0);
    ASSERT_TRUE(write_whole(log, data->view()));
    EXPECT_TRUE(at_brick() == data->view()) << "opened with the flags " << flags_at_open;
  }
}

TEST_P(PageCoherence, DirectIoMode_Write_IsSeenInAPrivateMapping) {
  const unique_fd fd = open_elsewhere(O_RDWR, ",direct-io-mode=on");
  ASSERT_TRUE(write_whole(fd, "old"));
  const PageMapping mapping(fd, PROT_READ, MAP_PRIVATE);
  ASSERT_EQ(mapping.error(), 0);
  ASSERT_EQ(mapping.text(3), "old");
  ASSERT_EQ(::pwrite(fd.get(), "new", 3, 0), 3);
  EXPECT_EQ(mapping.text(3), "new");
}

}  // namespace
}  // namespace voldfs::test
