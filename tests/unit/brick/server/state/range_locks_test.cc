#include "brick/server/state/range_locks.h"

#include <gtest/gtest.h>

#include <atomic>
#include <random>
#include <thread>

#include "tests/lib/seed.h"

namespace voldfs::server {
namespace {

TEST(RangeLocks, OtherRangesAndObjects_DoNotWait) {
  RangeLocks locks;
  const Id file = Id::random();
  const RangeLocks::Range first{file, false, 0, 10}, empty{file, false, 5, 0};
  const RangeLocks::Guard one(locks, first), next(locks, {file, false, 10, UINT64_MAX}), within(locks, empty),
      other(locks, {Id::random()});
  EXPECT_TRUE(first.overlaps({file, false, 9, 1}));
  EXPECT_TRUE(empty.overlaps({file}));
}

TEST(RangeLocks, RandomRanges_NoByteHasTwoHolders) {
  RangeLocks locks;
  const Id file = Id::random();
  std::array<std::atomic<int>, 16> holders{};
  std::array<std::jthread, 4> threads;
  for (uint64_t seed = test::begin_with_seed(); std::jthread & thread : threads) {
    thread = std::jthread([&, random = std::mt19937_64(++seed)]() mutable {
      for (int round = 0; round < 200; ++round) {
        const bool is_whole = random() % 8 == 0;
        const uint64_t offset = is_whole ? 0 : random() % 8, size = is_whole ? holders.size() : random() % 8;
        const RangeLocks::Guard lock(locks, {file, is_whole, offset, size});
        for (uint64_t at = offset; at < offset + size; ++at) EXPECT_EQ(++holders.at(at), 1);
        std::this_thread::yield();
        for (uint64_t at = offset; at < offset + size; ++at) --holders.at(at);
      }
    });
  }
}

}  // namespace
}  // namespace voldfs::server
