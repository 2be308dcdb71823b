#include "brick/base/disk/exists_at.h"

#include <gtest/gtest.h>

#include "tests/lib/private_directory.h"

namespace voldfs {
namespace {

TEST(ExistsAt, Error_IsNotAbsence) {
  const test::PrivateDirectory directory;
  const std::string loop = directory / "loop";
  EXPECT_EQ(exists_at(AT_FDCWD, loop.c_str()), false);
  ASSERT_EQ(::symlink("loop", loop.c_str()), 0);
  EXPECT_EQ(exists_at(AT_FDCWD, loop.c_str()), true);
  EXPECT_EQ(exists_at(AT_FDCWD, loop.c_str(), 0), fail(ELOOP));
}

}  // namespace
}  // namespace voldfs
