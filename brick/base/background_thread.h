#pragma once

#include <pthread.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <stop_token>
#include <thread>

#include "brick/base/mutex.h"

namespace voldfs {

// Lets one thread sleep until there is work, a time has passed, or it is to stop. Any thread.
class Wakeup {
 public:
  void notify() {
    const MutexLock lock(mutex_);
    is_notified_ = true;
    changed_.notify_all();
  }
  void stop() {
    stop_.request_stop();
    notify();
  }
  std::stop_token stop_token() const { return stop_.get_token(); }

  // Returns at once if notify() was called since the last wait. False: stop() was called.
  bool wait(std::optional<int64_t> timeout_ms = std::nullopt) {
    MutexLock lock(mutex_);
    const auto is_due = [this]() REQUIRES(mutex_) { return is_notified_ || stop_.stop_requested(); };
    if (timeout_ms) changed_.wait_for(lock, std::chrono::milliseconds(*timeout_ms), is_due);
    else changed_.wait(lock, is_due);
    is_notified_ = false;
    return !stop_.stop_requested();
  }

 private:
  // It may be taken under any other lock, and no other lock is taken while it is held.
  Mutex<LockLevel::kUnordered> mutex_;
  ConditionVariable changed_;
  bool is_notified_ GUARDED_BY(mutex_) = false;
  std::stop_source stop_;
};

// A thread that sleeps in wait(). Declare it after the members that it uses. start() and join() are for its owner.
class BackgroundThread : public Wakeup {
 public:
  ~BackgroundThread() { join(); }

  // At most once. `name` is a literal of up to 15 bytes.
  void start(const char* name, std::function<void()> run) {
    thread_ = std::thread([name, run = std::move(run)] {
      ::pthread_setname_np(::pthread_self(), name);
      run();
    });
  }
  // Stops it first.
  void join() {
    stop();
    if (thread_.joinable()) thread_.join();
  }

 private:
  std::thread thread_;
};

}  // namespace voldfs
