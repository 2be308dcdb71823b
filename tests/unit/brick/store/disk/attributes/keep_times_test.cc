#include "brick/store/disk/attributes/keep_times.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include "brick/store/disk/attributes/attr.h"
#include "tests/lib/private_directory.h"

namespace voldfs::store {
namespace {

class KeepTimesTest : public testing::Test {
 protected:
  static constexpr int64_t kLongAgo_s = 1000;

  void SetUp() override {
    const timespec times[2] = {{kLongAgo_s, 0}, {kLongAgo_s, 0}};
    ASSERT_EQ(::futimens(dir_.fd(), times), 0);
  }

  const test::PrivateDirectory dir_;
};

TEST_F(KeepTimesTest, DuringAndAfterTheChange_TheOldTimeIsShown_OfThatDirectoryAlone) {
  {
    const KeepTimes times(dir_.fd());
    ASSERT_EQ(::mkdirat(dir_.fd(), "copy", 0755), 0);
    EXPECT_EQ(get_attr(dir_.fd())->mtime, kLongAgo_s);
    EXPECT_EQ(get_attr_at(AT_FDCWD, dir_.path().c_str())->mtime, kLongAgo_s);
    EXPECT_GT(get_attr_at(dir_.fd(), "copy")->mtime, kLongAgo_s);
  }
  EXPECT_EQ(get_attr(dir_.fd())->mtime, kLongAgo_s);
  ASSERT_EQ(::unlinkat(dir_.fd(), "copy", AT_REMOVEDIR), 0);
  EXPECT_GT(get_attr(dir_.fd())->mtime, kLongAgo_s);
}

TEST_F(KeepTimesTest, EndedBehindTheReadersLook_ItHasToLookAgain) {
  struct statx seen;
  const uint64_t ended = KeepTimes::ended();
  {
    const KeepTimes times(dir_.fd());
    ASSERT_EQ(::mkdirat(dir_.fd(), "copy", 0755), 0);
    ASSERT_EQ(::statx(dir_.fd(), "", AT_EMPTY_PATH, STATX_BASIC_STATS, &seen), 0);
  }
  EXPECT_FALSE(KeepTimes::correct(seen, ended));
}

}  // namespace
}  // namespace voldfs::store
