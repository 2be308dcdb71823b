#include "brick/base/release.h"

#include <gtest/gtest.h>

namespace voldfs {
namespace {

TEST(Release, Text_ComparesByItsNumbers) {
  EXPECT_EQ(parse_release("1.2.3"), 0x010203U);
  EXPECT_LT(parse_release("0.9.9"), parse_release("0.10.0"));
  EXPECT_GE(own_release(), parse_release("0.5.0"));
  for (const char* text : {"", "1", "1.2", "1.2.3.4", "1.2.300", "1..3", "a.b.c", "1.2.3-rc1", "-1.2.3"})
    EXPECT_EQ(parse_release(text), 0U) << text;
}

}  // namespace
}  // namespace voldfs
