#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>

namespace voldfs::replica {

// Lets one thread sleep until there is work, a time has passed, or it is to stop. Any thread.
class Wakeup {
 public:
  void notify() { set(is_notified_); }
  void stop() { set(is_stopped_); }

  // Returns at once if notify() was called since the last wait. False: stop() was called.
  bool wait(int64_t timeout_ms) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, std::chrono::milliseconds(timeout_ms), [this] { return is_notified_ || is_stopped_; });
    is_notified_ = false;
    return !is_stopped_;
  }

 private:
  void set(bool& flag) {
    const std::lock_guard lock(mutex_);
    flag = true;
    changed_.notify_all();
  }

  std::mutex mutex_;  // a leaf
  std::condition_variable changed_;
  bool is_notified_ = false, is_stopped_ = false;  // guarded by mutex_
};

}  // namespace voldfs::replica
