#include "brick/store/disk/calls/fair_shared_mutex.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <thread>
#include <vector>

namespace voldfs::store {
namespace {

using Clock = std::chrono::steady_clock;

// One of them always has it: who has it waits for the next, unless none can come.
TEST(FairSharedMutex, Lock_WhileOthersShareItWithoutAPause_GetsItsTurn) {
  constexpr std::chrono::milliseconds kNoneComes{200}, kStarved{10'000};
  FairSharedMutex mutex;
  std::atomic<int> last{0};
  std::atomic<bool> ended{false}, locked{false};
  std::vector<std::thread> threads;
  for (int i = 0; i < 3; ++i) {
    threads.emplace_back([&] {
      while (!ended) {
        std::shared_lock lock(mutex);
        const int own = ++last;
        const auto until = Clock::now() + kNoneComes;
        while (last == own && !ended && Clock::now() < until) std::this_thread::yield();
      }
    });
  }
  while (last < 3) std::this_thread::yield();
  std::thread writer([&] {
    std::lock_guard lock(mutex);
    locked = true;
  });
  const auto until = Clock::now() + kStarved;
  while (!locked && Clock::now() < until) std::this_thread::yield();
  EXPECT_TRUE(locked);
  ended = true;
  writer.join();
  for (auto& thread : threads) thread.join();
}

}  // namespace
}  // namespace voldfs::store
