#include <dirent.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <array>
#include <set>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"

// The mount option enable-ino32.
namespace voldfs::test {
namespace {

class Ino32Mount : public testing::Test {
 protected:
  static constexpr size_t kFiles = 150;

  struct Listed {
    std::string name;
    uint64_t inode;
    int64_t offset;
    bool operator==(const Listed&) const = default;
  };

  void SetUp() override {
    const std::filesystem::path plain = volume_.mount() / "d";
    std::filesystem::create_directories(plain / "sub");
    for (size_t i = 0; i < kFiles; ++i) ASSERT_EQ(write_file(plain / (std::string(60, 'f') + std::to_string(i)), 0), 0);
    ASSERT_EQ(write_file(plain / "first", 1), 0);
    std::filesystem::create_hard_link(plain / "first", plain / "second");
    std::filesystem::create_symlink("first", plain / "link");
    dir_ = volume_.mount("enable-ino32") / "d";
  }

  unique_fd open_dir() const { return unique_fd(::open(dir_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)); }

  static std::vector<Listed> list(const unique_fd& dir, int64_t from) {
    EXPECT_EQ(::lseek(dir.get(), from, SEEK_SET), from);
    std::vector<Listed> out;
    alignas(dirent64) std::array<char, 1024> buffer{};  // smaller than a reply, so that entries are listed twice
    ssize_t size = 0;
    while ((size = ::getdents64(dir.get(), buffer.data(), buffer.size())) > 0) {
      for (ssize_t at = 0; at < size;) {
        const auto* entry = reinterpret_cast<const dirent64*>(buffer.data() + at);
        out.push_back({entry->d_name, entry->d_ino, entry->d_off});
        at += entry->d_reclen;
      }
    }
    EXPECT_EQ(size, 0);
    return out;
  }

  // The birth time takes the request STATX, and without it the kernel sends GETATTR.
  static uint64_t number(const std::filesystem::path& path, unsigned mask = STATX_INO, int how = 0) {
    struct statx found {};
    EXPECT_EQ(::statx(AT_FDCWD, path.c_str(), AT_SYMLINK_NOFOLLOW | how, mask, &found), 0) << path;
    return found.stx_ino;
  }

  MountedVolume volume_;
  std::filesystem::path dir_;
};

TEST_F(Ino32Mount, AllCalls_GiveOneShortNumberForEachFile) {
  const auto listed = list(open_dir(), 0);
  ASSERT_EQ(listed.size(), kFiles + 6);
  EXPECT_GT(volume_.requests(1, "readdirplus"), 0u);
  const std::filesystem::path again = volume_.mount("enable-ino32") / "d";
  std::set<uint64_t> numbers;
  for (const Listed& entry : listed) {
    SCOPED_TRACE(entry.name);
    EXPECT_LE(entry.inode, UINT32_MAX);
    EXPECT_LE(entry.offset, INT32_MAX);
    EXPECT_EQ(number(dir_ / entry.name), entry.inode);
    EXPECT_EQ(number(dir_ / entry.name, STATX_INO, AT_STATX_FORCE_SYNC), entry.inode);
    EXPECT_EQ(number(dir_ / entry.name, STATX_INO | STATX_BTIME, AT_STATX_FORCE_SYNC), entry.inode);
    EXPECT_EQ(number(again / entry.name), entry.inode);
    numbers.insert(entry.inode);
  }
  EXPECT_EQ(number(dir_ / "first"), number(dir_ / "second"));
  EXPECT_EQ(numbers.size(), listed.size() - 1);

  const unique_fd made(::creat((dir_ / "new").c_str(), 0644));
  EXPECT_LE(number(dir_ / "new", STATX_INO, AT_STATX_DONT_SYNC), UINT32_MAX);
}

TEST_F(Ino32Mount, Offsets_LeadToTheRestOfTheListing_AlsoInAnotherOpen) {
  const unique_fd dir = open_dir();
  const auto listed = list(dir, 0);
  ASSERT_EQ(listed.size(), kFiles + 6);
  for (const size_t at : {listed.size() - 1, size_t{0}, size_t{100}, size_t{1}, size_t{2}}) {
    const std::vector<Listed> rest(listed.begin() + static_cast<ptrdiff_t>(at) + 1, listed.end());
    EXPECT_TRUE(list(dir, listed[at].offset) == rest) << at;
    EXPECT_TRUE(list(open_dir(), listed[at].offset) == rest) << at;
  }
  EXPECT_TRUE(list(open_dir(), INT32_MAX).empty());
}

TEST_F(Ino32Mount, EarlierNamesAreRemoved_AnOffsetStaysValid) {
  const unique_fd dir = open_dir();
  const auto listed = list(dir, 0);
  ASSERT_EQ(listed.size(), kFiles + 6);
  for (size_t at = 2; at < 50; ++at) std::filesystem::remove(dir_ / listed[at].name);
  EXPECT_EQ(list(dir, 0).size(), listed.size() - 48);
  // Offsets are not compared: each points at the brick's next entry, which may be a hidden copy of a removed name.
  const auto rest = list(dir, listed[99].offset);
  ASSERT_EQ(rest.size(), listed.size() - 100);
  for (size_t at = 0; at < rest.size(); ++at) {
    EXPECT_EQ(rest[at].name, listed[100 + at].name);
    EXPECT_EQ(rest[at].inode, listed[100 + at].inode);
  }
}

}  // namespace
}  // namespace voldfs::test
