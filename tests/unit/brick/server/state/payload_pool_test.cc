#include "brick/server/state/payload_pool.h"

#include <gtest/gtest.h>

#include <future>

namespace voldfs::server {
namespace {

// Whoever has them may wait for a disk that hangs: others go on.
TEST(PayloadPool, AllAreTakenAndNoneComesBack_FurtherOnesAreMadeUpToTheBound) {
  PayloadPool pool(2, 4);
  auto first = pool.borrow(2);
  auto second = pool.borrow(2);
  EXPECT_EQ(pool.allocated(), 4u);
  auto third = std::async(std::launch::async, [&pool] { return pool.borrow(1); });
  first.pop_back();
  EXPECT_EQ(third.get().size(), 1u);
  EXPECT_EQ(pool.allocated(), 4u);
}

TEST(PayloadPool, Trim_GivesBackWhatNobodyNeeded) {
  PayloadPool pool(2, 4);
  pool.borrow(2).clear();
  pool.trim();
  pool.trim();
  EXPECT_EQ(pool.allocated(), 0u);
}

}  // namespace
}  // namespace voldfs::server
