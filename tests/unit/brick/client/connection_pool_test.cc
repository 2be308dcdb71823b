#include "brick/client/connection_pool.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <unistd.h>

#include <atomic>
#include <fstream>
#include <set>
#include <string>
#include <thread>
#include <vector>

namespace voldfs::client {
namespace {

void stay_on(size_t cpu) {
  cpu_set_t set;
  CPU_ZERO(&set);
  CPU_SET(cpu, &set);
  ::sched_setaffinity(0, sizeof set, &set);  // where there is but one, the test is weaker
}

bool sleeps(pid_t thread) {
  std::string number, name, state;
  std::ifstream("/proc/self/task/" + std::to_string(thread) + "/stat") >> number >> name >> state;
  return state == "S";
}

// Whether who waits for a connection that another CPU has used gets it, and not one more.
bool waiter_gets_what_is_released() {
  ConnectionPool pool(1);
  Slot *taken = nullptr, *second = nullptr;
  std::thread([&] { stay_on(0), taken = pool.acquire(); }).join();
  std::atomic<pid_t> waits = 0;
  std::atomic<bool> has_acquired = false;  // its wait is short, and a busy machine can miss it
  std::thread waiter([&] {
    stay_on(1);
    waits = ::gettid();
    second = pool.acquire();
    has_acquired = true;
  });
  while (!has_acquired && (waits == 0 || !sleeps(waits))) std::this_thread::yield();
  pool.release(taken);
  waiter.join();
  return second == taken;
}

// A thread that the scheduler moves about has one request at a time.
TEST(ConnectionPool, Acquire_OnEachCpuInTurn_NeedsFew) {
  ConnectionPool pool(16);
  std::vector<Slot*> burst;  // long ago
  for (int i = 0; i < 16; ++i) burst.push_back(pool.acquire()), burst.back()->cpu = i;
  for (Slot* slot : burst) pool.release(slot);
  pool.close_idle(INT64_MAX);
  std::set<const Slot*> used;
  for (size_t cpu = 0; cpu < 64; ++cpu) {
    std::thread([&] {
      stay_on(cpu % std::thread::hardware_concurrency());
      Slot* slot = pool.acquire();
      slot->cpu = static_cast<int>(cpu);  // as with so many CPUs
      used.insert(slot);
      pool.release(slot);
    }).join();
  }
  EXPECT_LE(used.size(), 4u);
}

// Once is enough: a machine that is busy may let the waiter wake too late, when a further connection is right.
TEST(ConnectionPool, Acquire_WaitedForAnotherCpusConnection_TakesIt) {
  int tries = 50;
  while (tries > 0 && !waiter_gets_what_is_released()) --tries;
  EXPECT_GT(tries, 0);
}

}  // namespace
}  // namespace voldfs::client
