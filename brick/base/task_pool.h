#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <thread>
#include <vector>

#include "brick/base/mutex.h"

namespace voldfs {

inline constexpr size_t kThreadsPerBrick = 4;  // for a client's requests, in a lane for each brick

// Runs tasks in the background, and begins them in the order of their times. Each lane has its own threads, so one that
// hangs holds up no other. Threads start as they are needed. If the system has none left, the tasks are late, and each
// later call tries again. Any thread.
class TaskPool {
 public:
  using Task = std::function<void()>;

  TaskPool() = default;
  // `name`, for the threads, is a literal of up to 15 bytes.
  explicit TaskPool(size_t threads_per_lane, const char* name = nullptr)
      : threads_max_(threads_per_lane), name_(name) {}
  ~TaskPool() { stop(); }

  void run(std::chrono::milliseconds after, Task task, uint16_t lane = 0);
  void run_in_lane(uint16_t lane, Task task) { run({}, std::move(task), lane); }
  // For callers that do not call run() again before their task has run. Costs nothing unless a thread is missing.
  void see_to_thread();
  // Whether all tasks have ended, within the time.
  bool is_idle(std::chrono::milliseconds wait = {});
  void await_idle();
  void stop();  // drops the tasks that have not begun; joins

 private:
  using Clock = std::chrono::steady_clock;
  struct Lane {
    std::multimap<Clock::time_point, Task> waiting;
    size_t threads = 0, running = 0;
    ConditionVariable changed;

    bool lacks_thread(size_t max) const { return threads < max && threads < running + waiting.size(); }
  };

  void staff(uint16_t number) REQUIRES(mutex_);
  void work(uint16_t number);

  const size_t threads_max_ = 1;
  const char* const name_ = nullptr;
  std::atomic<bool> lacks_thread_ = false;
  Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable idle_;
  std::map<uint16_t, Lane> lanes_ GUARDED_BY(mutex_);
  std::vector<std::thread> threads_ GUARDED_BY(mutex_);
  size_t unfinished_ GUARDED_BY(mutex_) = 0;
  bool is_stopped_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs
