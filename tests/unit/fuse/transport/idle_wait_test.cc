#include "fuse/transport/idle_wait.h"

#include <gtest/gtest.h>
#include <linux/capability.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <thread>

#include "brick/base/clock.h"
#include "tests/lib/machine.h"

namespace voldfs::fuse {
namespace {

using Budget = IdleWaitBudget;

MachineLoad unknown_load([]() -> std::optional<int64_t> { return std::nullopt; });

TEST(IdleWaitBudget, ShortDelays_CostNothing) {
  Budget budget(unknown_load);
  budget.charge(Budget::kDelayMinUs - 1, 1000);
  budget.charge(-5000, 1000);
  EXPECT_TRUE(budget.allows(1000));
}

TEST(IdleWaitBudget, Delay_IsFollowedByAPauseManyTimesAsLong) {
  Budget budget(unknown_load);
  budget.charge(4000, 1000);
  budget.charge(Budget::kDelayMinUs, 2000);  // of another worker: it does not shorten the pause
  EXPECT_FALSE(budget.allows(999 + 4000 * Budget::kPausePerDelay));
  EXPECT_TRUE(budget.allows(1000 + 4000 * Budget::kPausePerDelay));
}

TEST(IdleWaitBudget, Pause_HasABound) {
  Budget budget(unknown_load);
  budget.charge(Budget::kPauseMaxUs, 0);
  EXPECT_TRUE(budget.allows(Budget::kPauseMaxUs));
}

TEST(IdleWaitBudget, NoCpuIsIdle_AllowsNothingUntilOneIs) {
  constexpr int64_t kStep = MachineLoad::kSampleEveryUs;
  static int64_t idle_us;
  MachineLoad load([]() -> std::optional<int64_t> { return idle_us; });
  Budget budget(load);
  idle_us = 0;
  EXPECT_TRUE(budget.allows(kStep));
  idle_us += kStep / 10;
  EXPECT_FALSE(budget.allows(2 * kStep));
  idle_us += kStep / 2;
  EXPECT_FALSE(budget.allows(3 * kStep - 1));  // it has not looked yet
  EXPECT_TRUE(budget.allows(3 * kStep));
}

TEST(MachineLoad, IdleTime_IsToldByTheKernel) { EXPECT_GT(MachineLoad::idle_time_us().value_or(0), 0); }

class IdleWaitTest : public testing::Test {
 protected:
  void SetUp() override {
    if (!test::threads_can_wait_idle()) GTEST_SKIP() << "without CAP_SYS_NICE, or the kernel does not count delays";
    ASSERT_TRUE(IdleWait::is_possible());
  }
  static int policy() { return ::sched_getscheduler(0); }
  // Policy, nice value, CPUs and capabilities are a thread's own.
  template <class Body>
  static void in_a_thread(Body body) {
    std::thread(body).join();
  }

  Budget budget_{unknown_load};
};

TEST_F(IdleWaitTest, Policy_IsIdleDuringTheWaitAlone_AndNicenessStays) {
  in_a_thread([&] {
    ASSERT_EQ(::setpriority(PRIO_PROCESS, 0, 5), 0);
    IdleWait wait(&budget_);
    wait.begin();
    EXPECT_EQ(policy(), SCHED_IDLE);
    wait.end();
    EXPECT_EQ(policy(), SCHED_OTHER);
    EXPECT_EQ(::getpriority(PRIO_PROCESS, 0), 5);
  });
}

TEST_F(IdleWaitTest, DuringAPause_OrWithoutABudget_PolicyStays) {
  budget_.charge(Budget::kPauseMaxUs, monotonic_us() + 3'600'000'000);
  for (Budget* budget : {&budget_, static_cast<Budget*>(nullptr)}) {
    IdleWait wait(budget);
    wait.begin();
    EXPECT_EQ(policy(), SCHED_OTHER);
    wait.end();
  }
}

TEST_F(IdleWaitTest, AnotherThreadWantsTheCpu_APauseBegins) {
  in_a_thread([&] {
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET(::sched_getcpu(), &one);
    ASSERT_EQ(::sched_setaffinity(0, sizeof one, &one), 0);
    const std::jthread busy([](std::stop_token stop) {
      while (!stop.stop_requested()) continue;
    });
    IdleWait wait(&budget_);
    const int64_t start_us = monotonic_us(), deadline_us = start_us + 30'000'000;
    while (budget_.allows(start_us) && monotonic_us() < deadline_us) {
      wait.begin();
      std::this_thread::yield();
      wait.end();
    }
    EXPECT_FALSE(budget_.allows(start_us));
  });
}

TEST_F(IdleWaitTest, AdministratorHasChosenAPolicy_IsNotPossible) {
  in_a_thread([] {
    const sched_param none{};
    ASSERT_EQ(::sched_setscheduler(0, SCHED_BATCH, &none), 0);
    EXPECT_FALSE(IdleWait::is_possible());
  });
}

// In a container, say: anybody may take the policy, but not leave it.
TEST_F(IdleWaitTest, NoWayBack_IsNotPossible_AndHarmsNobody) {
  rlimit nice{};
  ASSERT_EQ(::getrlimit(RLIMIT_NICE, &nice), 0);
  in_a_thread([&] {
    __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
    __user_cap_data_struct none[2] = {};
    ASSERT_EQ(::syscall(SYS_capset, &header, none), 0);
    EXPECT_EQ(IdleWait::is_possible(), nice.rlim_cur >= static_cast<rlim_t>(20 - ::getpriority(PRIO_PROCESS, 0)));
    EXPECT_EQ(policy(), SCHED_OTHER);
  });
}

}  // namespace
}  // namespace voldfs::fuse
