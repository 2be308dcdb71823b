#include "brick/wire/open_flags.h"

#include <gtest/gtest.h>

namespace voldfs::wire {
namespace {

TEST(OpenFlags, OfAnyHost_GetTheNumbersOfTheReleases) {
  EXPECT_EQ(open_flags_from_host(O_RDWR | O_DIRECT), 040002U);
  EXPECT_EQ(open_flags_from_host(O_WRONLY | O_TMPFILE), 020200001U);
  EXPECT_EQ(open_flags_from_host(O_NOFOLLOW | O_APPEND), 0402000U);
  EXPECT_EQ(open_flags_from_host(O_CREAT | O_TRUNC | O_DSYNC | O_NOATIME), 01011100U);
}

// The kernel sets it in every open of a 64-bit program.
TEST(OpenFlags, LargeFileOfTheKernel_IsNoOtherFlag) {
#ifdef __aarch64__
  EXPECT_EQ(open_flags_from_host(0400000), kOpenLargeFile);
#else
  EXPECT_EQ(open_flags_from_host(0100000), kOpenLargeFile);
#endif
}

}  // namespace
}  // namespace voldfs::wire
