#include "brick/replica/heal/timed_freeze.h"

namespace voldfs::replica {

TimedFreeze::TimedFreeze(HealHost& host, int64_t limit_ms) : host_(host) {
  // The thread starts first, so that a failure to start it leaves nothing frozen.
  timer_ = std::thread([this] {
    MutexLock lock(mutex_);
    changed_.wait(lock, [&]() REQUIRES(mutex_) { return deadline_ || is_ending_; });
    if (!deadline_) return;
    changed_.wait_until(lock, *deadline_, [&]() REQUIRES(mutex_) { return is_ending_; });
    deadline_.reset();
    host_.thaw();
  });
  position_ = host_.freeze();
  const MutexLock lock(mutex_);
  if (position_) deadline_ = std::chrono::steady_clock::now() + std::chrono::milliseconds(limit_ms);
  changed_.notify_one();
}

TimedFreeze::~TimedFreeze() {
  {
    const MutexLock lock(mutex_);
    is_ending_ = true;
  }
  changed_.notify_one();
  timer_.join();
}

bool TimedFreeze::holds() const {
  const MutexLock lock(mutex_);
  return deadline_.has_value();
}

bool TimedFreeze::follow() {
  const MutexLock lock(mutex_);
  if (!deadline_ || !position_) return false;
  host_.follow(*position_);
  return true;
}

}  // namespace voldfs::replica
