#include <gtest/gtest.h>
#include <sched.h>

#include <atomic>
#include <chrono>
#include <future>
#include <vector>

#include "brick/base/task_pool.h"
#include "dht/util/told_later.h"
#include "tests/lib/no_threads.h"

namespace voldfs::dht {
namespace {

TEST(Later, NoThreadToBeHad_TheNextOneRunsBoth) {
  std::atomic<int> runs = 0;
  std::promise<void> both;
  const auto run = [&] {
    if (++runs == 2) both.set_value();
  };
  TaskPool later;
  {
    const test::NoThreads none;
    later.run(std::chrono::milliseconds(0), run);
  }
  later.run(std::chrono::milliseconds(0), run);
  EXPECT_EQ(both.get_future().wait_for(std::chrono::seconds(20)), std::future_status::ready);
}

// Its one task for all of them is there already.
TEST(ToldLater, NoThreadToBeHad_IsToldWithTheNextOne) {
  std::promise<size_t> told;
  ToldLater<int> things({.together = 8, .waiting = 8}, [&](uint16_t, const std::vector<int>& some) {
    told.set_value(some.size());
    return true;
  });
  {
    const test::NoThreads none;
    things.add(1, 1);
  }
  things.add(1, 2);
  auto count = told.get_future();
  ASSERT_EQ(count.wait_for(std::chrono::seconds(20)), std::future_status::ready);
  EXPECT_EQ(count.get(), 2u);
  things.stop();
}

TEST(ToldLater, SoonAfterASending_WaitsForTheInterval) {
  constexpr std::chrono::milliseconds kInterval{50};
  std::promise<int64_t> told;
  auto told_ms = told.get_future();
  ToldLater<int> things({.together = 8, .waiting = 8, .interval = kInterval}, [&](uint16_t, const std::vector<int>&) {
    told.set_value(boottime_ms());
    return true;
  });
  const int64_t before_ms = boottime_ms();
  things.tell_all();
  things.add(1, 1);
  ASSERT_EQ(told_ms.wait_for(std::chrono::seconds(20)), std::future_status::ready);
  EXPECT_GE(told_ms.get() - before_ms, kInterval.count());
}

TEST(Later, StartedByAThreadThatKeepsToOneCpu_RunsOnAll) {
  const auto count_cpus = [] {
    cpu_set_t cpus{};
    EXPECT_EQ(::sched_getaffinity(0, sizeof cpus, &cpus), 0);
    return CPU_COUNT(&cpus);
  };
  if (count_cpus() == 1) GTEST_SKIP() << "with one CPU this could not fail";
  std::promise<int> counted;
  auto cpus = counted.get_future();
  TaskPool later;
  std::thread([&] {
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET(::sched_getcpu(), &one);
    EXPECT_EQ(::sched_setaffinity(0, sizeof one, &one), 0);
    later.run({}, [&] { counted.set_value(count_cpus()); });
  }).join();
  EXPECT_EQ(cpus.get(), count_cpus());
}

}  // namespace
}  // namespace voldfs::dht
