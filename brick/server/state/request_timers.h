#pragma once

#include <algorithm>
#include <atomic>
#include <list>

#include "brick/base/clock.h"
#include "brick/base/mutex.h"

namespace voldfs::server {

// Tells for how long the oldest request of a mount has been waiting for its reply. Any thread; the mutex is a leaf.
class RequestTimers {
 public:
  // Of one connection.
  class Timer {
   public:
    explicit Timer(RequestTimers& all) : all_(all) {
      const MutexLock lock(all_.mutex_);
      began_us_ = all_.began_us_.emplace(all_.began_us_.end(), INT64_MAX);
    }
    ~Timer() {
      const MutexLock lock(all_.mutex_);
      all_.began_us_.erase(began_us_);
    }
    Timer(const Timer&) = delete;
    Timer& operator=(const Timer&) = delete;

    void start(int64_t now_us) { began_us_->store(now_us, std::memory_order_relaxed); }
    void stop() { start(INT64_MAX); }

   private:
    RequestTimers& all_;
    std::list<std::atomic<int64_t>>::iterator began_us_;
  };

  int64_t longest_ms() const {
    const MutexLock lock(mutex_);
    const int64_t now_us = monotonic_us();
    int64_t oldest_us = now_us;
    for (const auto& each : began_us_) oldest_us = std::min(oldest_us, each.load(std::memory_order_relaxed));
    return (now_us - oldest_us) / 1000;
  }

 private:
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::list<std::atomic<int64_t>> began_us_ GUARDED_BY(mutex_);  // A Timer writes its own element without the lock.
};

}  // namespace voldfs::server
