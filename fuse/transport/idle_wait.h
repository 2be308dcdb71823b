#pragma once

#include <atomic>
#include <cstdint>
#include <optional>

#include "brick/base/unique_fd.h"

// Keeps an application on its CPU. A reply wakes it while the worker still runs there, so the scheduler takes it to an
// idle CPU, which has to be woken and has cold caches: that doubles the time of a small request. A CPU that runs
// nothing but threads of the policy SCHED_IDLE counts as idle too (kernel/sched/fair.c, select_idle_sibling). So a
// ring's worker has that policy from its reply until it has the next request. It holds no lock then, and its only
// work is to hand a small reply over and to take that request in.
namespace voldfs::fuse {

// Whether any CPU is idle. Where none is, an application stays where it is anyway. Any thread. Times are
// monotonic_us(), here and below.
class MachineLoad {
 public:
  static constexpr int64_t kSampleEveryUs = 200'000;
  static constexpr int64_t kIdlePercentMin = 20;  // of one CPU

  // How long all CPUs together have been idle since the boot; empty: not known.
  using IdleTime = std::optional<int64_t> (*)();
  static std::optional<int64_t> idle_time_us();
  explicit MachineLoad(IdleTime idle_time = idle_time_us) : idle_time_(idle_time) {}

  // Between the last two samples; takes another one if that is due.
  bool has_idle_cpu(int64_t now_us);

 private:
  const IdleTime idle_time_;
  std::atomic<int64_t> sampled_us_ = 0, idle_us_ = 0;
  std::atomic<bool> has_idle_cpu_ = true;
};

// When the workers of one CPU may wait so. Such a thread is the last to get a CPU that others want: whatever time it
// loses by that is followed by a pause many times as long. Any thread.
class IdleWaitBudget {
 public:
  static constexpr int64_t kDelayMinUs = 500;  // less is a turn of another worker, or of a local brick
  static constexpr int64_t kPausePerDelay = 100;
  static constexpr int64_t kPauseMaxUs = 5'000'000;

  explicit IdleWaitBudget(MachineLoad& load) : load_(load) {}  // borrows it

  bool allows(int64_t now_us) { return load_.has_idle_cpu(now_us) && now_us >= paused_until_us_; }
  // A worker was ready to run for so long, and did not.
  void charge(int64_t delay_us, int64_t now_us);

 private:
  MachineLoad& load_;
  std::atomic<int64_t> paused_until_us_ = 0;
};

// The waits of one worker. Its thread only.
class IdleWait {
 public:
  // Whether threads of this process have the default policy, may come back to it (CAP_SYS_NICE), and are told how
  // long they were kept waiting (/proc, CONFIG_SCHED_INFO).
  static bool is_possible();

  // Borrows `budget`. Null: the policy is left alone.
  explicit IdleWait(IdleWaitBudget* budget) : budget_(budget) {}

  void begin();
  void end();

 private:
  static constexpr int64_t kLookEveryUs = 1000;  // at most: a look costs a tenth of a small request
  struct Look {
    int64_t at_us = 0;
    int64_t delay_us = 0;  // that the thread was ready to run and did not, in all its life
  };
  std::optional<Look> look(int64_t now_us);

  IdleWaitBudget* budget_;
  unique_fd schedstat_;
  Look last_;
  std::optional<int64_t> begun_us_;  // empty: the thread has its own policy
};

}  // namespace voldfs::fuse
