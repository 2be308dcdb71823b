#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <thread>

#include "brick/base/mutex.h"
#include "brick/replica/heal/heal_host.h"

namespace voldfs::replica {

// Freezes the primary's updates until it is destroyed or its time is over. A thread of its own keeps the time, because
// the owner may be stuck on a disk or a link.
class TimedFreeze {
 public:
  TimedFreeze(HealHost& host, int64_t limit_ms);
  ~TimedFreeze();

  // Nothing: the host has cancelled.
  const std::optional<Position>& position() const { return position_; }
  bool holds() const;
  // Calls HealHost::follow(). False: it is too late.
  bool follow();

 private:
  HealHost& host_;
  std::optional<Position> position_;
  mutable Mutex<LockLevel::kFreeze> mutex_;
  ConditionVariable changed_;
  std::optional<std::chrono::steady_clock::time_point> deadline_ GUARDED_BY(mutex_);  // set while frozen
  bool is_ending_ GUARDED_BY(mutex_) = false;
  std::thread timer_;
};

}  // namespace voldfs::replica
