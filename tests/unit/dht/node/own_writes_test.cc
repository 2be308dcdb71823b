#include "dht/node/own_writes.h"

#include <gtest/gtest.h>

namespace voldfs::dht {
namespace {

TEST(OwnWritesOfAFile, Write_TouchesItsBytes_ForGrantsFromBeforeItsEnd) {
  OwnWrites writes;
  const OwnWrites::Range range{10, 20};
  uint64_t meanwhile = 0;
  {
    const OwnWrites::Write write(writes, {&range, 1});
    meanwhile = writes.now();
    EXPECT_TRUE(writes.has_touched({19, 30}, meanwhile));
    EXPECT_TRUE(writes.has_touched({0, 11}, meanwhile));
  }
  EXPECT_TRUE(writes.has_touched(range, meanwhile));
  EXPECT_FALSE(writes.has_touched({0, 10}, meanwhile) || writes.has_touched({20, 30}, meanwhile));
  EXPECT_FALSE(writes.has_touched(range, writes.now()));
}

TEST(OwnWritesOfAFile, ForgottenWrite_MayHaveBeenAnywhere) {
  OwnWrites writes;
  for (uint64_t at = 0; at <= OwnWrites::kEndedMax; ++at) {
    const OwnWrites::Range range{at, at + 1};
    const OwnWrites::Write write(writes, {&range, 1});
  }
  EXPECT_TRUE(writes.has_touched({5'000, 5'001}, 0));
  EXPECT_FALSE(writes.has_touched({0, 1}, 1));
  EXPECT_TRUE(writes.has_touched({1, 2}, 1));
}

}  // namespace
}  // namespace voldfs::dht
