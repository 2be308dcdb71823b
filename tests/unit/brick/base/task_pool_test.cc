#include "brick/base/task_pool.h"

#include <gtest/gtest.h>

#include <latch>
#include <numeric>

#include "tests/lib/no_threads.h"

namespace voldfs {
namespace {

TEST(TaskPool, OneThread_RunsTasksInOrder) {
  std::vector<int> wanted(1000), seen;
  std::iota(wanted.begin(), wanted.end(), 0);
  TaskPool pool;
  for (const int each : wanted) pool.run({}, [&seen, each] { seen.push_back(each); });
  pool.await_idle();
  EXPECT_EQ(seen, wanted);
}

TEST(TaskPool, AllThreadsOfALaneHang_OnlyThatLaneWaits) {
  std::latch begun(2), released(1), other_lane(1);
  std::atomic<bool> has_third_run = false;
  TaskPool pool(2);
  for (int i = 0; i < 2; ++i) pool.run_in_lane(1, [&] { begun.count_down(), released.wait(); });
  pool.run_in_lane(1, [&] { has_third_run = true; });
  begun.wait();
  pool.run_in_lane(2, [&] { other_lane.count_down(); });
  other_lane.wait();
  EXPECT_FALSE(has_third_run);
  EXPECT_FALSE(pool.is_idle());
  released.count_down();
  pool.await_idle();
  EXPECT_TRUE(has_third_run);
}

TEST(TaskPool, NoThreadToBeHad_WhoWaitsStartsOne) {
  bool has_run = false;
  TaskPool pool;
  {
    const test::NoThreads none;
    pool.run({}, [&] { has_run = true; });
    EXPECT_FALSE(pool.is_idle());
  }
  pool.await_idle();
  EXPECT_TRUE(has_run);
}

TEST(TaskPool, Stop_ReleasesWaitingTasksOutsideOfItsLock) {
  bool is_released = false;
  TaskPool pool;
  const auto release = [&](void*) {
    pool.run({}, [] { ADD_FAILURE(); });
    is_released = true;
  };
  pool.run(std::chrono::hours(1), [held = std::shared_ptr<void>(nullptr, release)] { ADD_FAILURE(); });
  pool.stop();
  EXPECT_TRUE(is_released);
  EXPECT_TRUE(pool.is_idle());
}

}  // namespace
}  // namespace voldfs
