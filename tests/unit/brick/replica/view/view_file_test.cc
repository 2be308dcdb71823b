#include "brick/replica/view/view_file.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <xxhash.h>

#include <array>
#include <filesystem>

#include "brick/replica/view/limits.h"
#include "tests/lib/private_directory.h"

namespace voldfs::replica::views {
namespace {

class ViewFileTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(ViewFile::create(folder_.fd(), kRootId, {}));
    raw_.reset(::openat(folder_.fd(), "view", O_RDWR | O_CLOEXEC));
  }
  void promise(uint64_t term) { ASSERT_TRUE(ViewFile::open(folder_.fd()).value().write({term, kRootId, {}})); }
  uint64_t promised() { return ViewFile::read(folder_.fd()).value().record.promised; }
  int read_error() {
    const auto contents = ViewFile::read(folder_.fd());
    return contents ? 0 : contents.error().code;
  }
  void tear(size_t block) { ASSERT_EQ(::pwrite(raw_.get(), "x", 1, block * kBlockBytes + 600), 1); }

  test::PrivateDirectory folder_;
  unique_fd raw_;
};

TEST_F(ViewFileTest, Writes_AreReadBack_AndTakeNoNewSpace) {
  for (uint64_t term = 1; term <= 3; ++term) {
    EXPECT_EQ(std::filesystem::file_size(folder_ / "view"), 2 * kBlockBytes);
    promise(term);
    EXPECT_EQ(promised(), term);
  }
}

TEST_F(ViewFileTest, TornWrite_LeavesTheRecordBefore_AlsoTwiceInARow) {
  promise(1);
  for (const uint64_t term : {2U, 3U}) {
    promise(term);
    tear(1);
    EXPECT_EQ(promised(), 1U);
  }
}

TEST_F(ViewFileTest, BothBlocksDamaged_IsAnError) {
  tear(0);
  tear(1);
  EXPECT_EQ(read_error(), EBADMSG);
}

TEST_F(ViewFileTest, Truncated_IsAnError) {
  ASSERT_EQ(::ftruncate(raw_.get(), kBlockBytes), 0);
  EXPECT_EQ(read_error(), EBADMSG);
}

TEST_F(ViewFileTest, DocumentedBlock_IsRead_UnlessItsFormatIsLater) {
  const auto write_format = [&](uint64_t format) {
    std::array<uint64_t, kBlockBytes / 8> words{0, 0, format | uint64_t{24} << 32, 2, 0, 0, 77};
    std::memcpy(words.data(), "voldview", 8);
    words[1] = XXH3_64bits(words.data(), kBlockBytes);
    ASSERT_EQ(::pwrite(raw_.get(), words.data(), kBlockBytes, 0), static_cast<ssize_t>(kBlockBytes));
  };
  write_format(1);
  EXPECT_EQ(promised(), 77U);
  write_format(2);
  EXPECT_EQ(read_error(), EPROTONOSUPPORT);
}

}  // namespace
}  // namespace voldfs::replica::views
