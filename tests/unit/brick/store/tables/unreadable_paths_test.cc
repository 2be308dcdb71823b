#include "brick/store/tables/unreadable_paths.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <string>

#include "brick/base/disk/pacer.h"
#include "tests/lib/private_directory.h"

namespace voldfs::store {
namespace {

TEST(IndexSearch, WhileARequestWaits_NeverRests) {
  const test::PrivateDirectory brick;
  for (int number = 0; number < 20; ++number) ASSERT_EQ(::mkdirat(brick.fd(), std::to_string(number).c_str(), 0700), 0);
  std::atomic<int64_t> now_us = 0, rests = 0;
  Pacer pacer({[&] { return now_us += 1'000'000; }, [&](int64_t) { ++rests; }});
  const Pacer::Request request(pacer);
  UnreadablePaths paths(brick.fd());
  paths.set_pacer(pacer);
  EXPECT_TRUE(paths.are_directories_readable());
  EXPECT_GT(now_us, 0) << "it was no job of this pacer";
  EXPECT_EQ(rests, 0);
}

}  // namespace
}  // namespace voldfs::store
