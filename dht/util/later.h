#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <thread>

namespace voldfs::dht {

// Runs small tasks, which nobody waits for, at their time, on one thread. The first run() starts it. If the system has
// no thread left, a later run() or see_to_thread() does, and the tasks before that are late. Any thread.
class Later {
 public:
  Later() = default;
  ~Later() { stop(); }
  Later(const Later&) = delete;
  Later& operator=(const Later&) = delete;

  void run(std::chrono::milliseconds after, std::function<void()> task);
  // Starts the thread if that has failed before. For callers that do not call run() again before their task has run.
  // Costs nothing if there is a thread.
  void see_to_thread();
  void stop();  // drops the tasks that have not begun; joins

 private:
  using Clock = std::chrono::steady_clock;
  void loop();
  void start();  // REQUIRES: mutex_

  std::mutex mutex_;
  std::condition_variable changed_;
  std::multimap<Clock::time_point, std::function<void()>> tasks_;  // guarded by mutex_
  bool stopped_ = false;                                           // guarded by mutex_
  std::thread thread_;                                             // guarded by mutex_
  std::atomic<bool> is_missing_ = false;                           // tasks wait, and the thread could not be started
};

}  // namespace voldfs::dht
