#include "dht/mirror/parallel_loops.h"

#include <gtest/gtest.h>

#include <atomic>
#include <latch>

namespace voldfs::dht {
namespace {

TEST(ParallelLoops, NestedLoops_OnFewThreads_RunEachItemOnce) {
  constexpr size_t kSide = 20;
  ParallelLoops loops(3);
  std::vector<std::atomic<int>> runs(kSide * kSide * kSide);
  const auto done = loops.for_all(kSide, [&](size_t a) {
    return loops.for_all(kSide, [&](size_t b) {
      return loops.for_all(kSide, [&](size_t c) {
        ++runs[(a * kSide + b) * kSide + c];
        return Result<void>();
      });
    });
  });
  EXPECT_TRUE(done);
  for (const std::atomic<int>& count : runs) ASSERT_EQ(count, 1);
}

TEST(ParallelLoops, ItemsThatWaitForEachOther_RunAtTheSameTime) {
  ParallelLoops loops(7);
  std::latch all(8);
  EXPECT_TRUE(loops.for_all(8, [&](size_t) {
    all.arrive_and_wait();
    return Result<void>();
  }));
}

TEST(ParallelLoops, AnError_IsReturned_AndEndsTheLoop) {
  ParallelLoops loops(4);
  std::atomic<size_t> runs = 0;
  const auto done = loops.for_all(1'000'000, [&](size_t) -> Result<void> {
    ++runs;
    return fail(ENOSPC);
  });
  EXPECT_EQ(done, fail(ENOSPC));
  EXPECT_LE(runs, 5U);
}

}  // namespace
}  // namespace voldfs::dht
