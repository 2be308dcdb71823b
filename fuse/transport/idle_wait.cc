#include "fuse/transport/idle_wait.h"

#include <fcntl.h>
#include <sched.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

#include "brick/base/clock.h"

namespace voldfs::fuse {
namespace {

// Of the calling thread, which keeps its nice value.
bool set_policy(int policy) {
  const sched_param none{};
  return ::sched_setscheduler(0, policy, &none) == 0;
}

}  // namespace

// proc_stat(5)
std::optional<int64_t> MachineLoad::idle_time_us() {
  std::string all;
  int64_t user = 0, nice = 0, system = 0, idle = 0, iowait = 0;
  if (!(std::ifstream("/proc/stat") >> all >> user >> nice >> system >> idle >> iowait)) return std::nullopt;
  return (idle + iowait) * (1'000'000 / ::sysconf(_SC_CLK_TCK));
}

bool MachineLoad::has_idle_cpu(int64_t now_us) {
  int64_t before_us = sampled_us_;
  if (now_us - before_us < kSampleEveryUs || !sampled_us_.compare_exchange_strong(before_us, now_us))
    return has_idle_cpu_;
  const auto idle_us = idle_time_();
  if (!idle_us) return has_idle_cpu_ = true;
  const int64_t since_us = *idle_us - idle_us_.exchange(*idle_us);
  return has_idle_cpu_ = before_us == 0 || since_us * 100 >= (now_us - before_us) * kIdlePercentMin;
}

void IdleWaitBudget::charge(int64_t delay_us, int64_t now_us) {
  if (delay_us < kDelayMinUs) return;
  const int64_t until_us = now_us + std::min(delay_us * kPausePerDelay, kPauseMaxUs);
  int64_t known_us = paused_until_us_.load(std::memory_order_relaxed);
  while (known_us < until_us && !paused_until_us_.compare_exchange_weak(known_us, until_us)) continue;
}

bool IdleWait::is_possible() {
  if (::sched_getscheduler(0) != SCHED_OTHER) return false;
  bool works = false;
  try {  // in a thread that may stay behind with the policy
    std::thread([&works] {
      works = IdleWait(nullptr).look(0) && set_policy(SCHED_IDLE) && set_policy(SCHED_OTHER);
    }).join();
  } catch (const std::system_error&) {
    return false;
  }
  return works;
}

void IdleWait::begin() {
  if (budget_ == nullptr) return;
  const int64_t now_us = monotonic_us();
  if (!budget_->allows(now_us)) return;
  if (now_us - last_.at_us >= kLookEveryUs) {
    const auto now = look(now_us);
    if (!now) return;  // out of descriptors
    last_ = *now;
  }
  if (set_policy(SCHED_IDLE)) begun_us_ = now_us;
}

void IdleWait::end() {
  const auto begun_us = std::exchange(begun_us_, std::nullopt);
  if (!begun_us) return;
  if (!set_policy(SCHED_OTHER)) {
    spdlog::error("policy_not_restored error={} reason=\"this worker yields to all others: mount again\"", errno);
    budget_ = nullptr;
    return;
  }
  const int64_t now_us = monotonic_us();
  const auto now = now_us - last_.at_us >= kLookEveryUs ? look(now_us) : std::nullopt;
  if (!now) return;
  // All the time before this wait may have been delay too: while a local brick has the CPU, say.
  budget_->charge(now->delay_us - last_.delay_us - (*begun_us - last_.at_us), now_us);
  last_ = *now;
}

// Documentation/scheduler/sched-stats.rst: nanoseconds on a CPU, on a run queue; turns. All are 0 if none is counted.
std::optional<IdleWait::Look> IdleWait::look(int64_t now_us) {
  if (!schedstat_) schedstat_.reset(::open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC));
  char text[80] = {};
  if (!schedstat_ || ::pread(schedstat_.get(), text, sizeof text - 1, 0) <= 0) return std::nullopt;
  char* rest = text;
  const auto next = [&rest] { return std::strtoll(rest, &rest, 10); };
  next();
  const int64_t delay_ns = next();
  if (next() == 0) return std::nullopt;
  return Look{now_us, delay_ns / 1000};
}

}  // namespace voldfs::fuse
