#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <thread>

#include "brick/base/mutex.h"
#include "brick/replica/heal/heal_host.h"

namespace voldfs::replica {

// A scoped freeze with a time limit. The constructor blocks all updates on the primary replica through the HealHost,
// which is the interface to the primary's stream of updates. The updates resume when the object is destroyed or when
// the time is over, whichever comes first.
//
// A heal, which brings another replica up to date, uses a freeze to copy the last remaining changes, and a comparison
// of replicas uses it to recheck a difference. Clients that write wait during a freeze, and the owner may be stuck on a
// disk or on the network, so a separate thread enforces the limit. The owner must therefore call holds() after its
// work, to check that updates were blocked throughout the work. If holds() is false, the files may have changed. Only
// the thread that created the object may call its methods.
class TimedFreeze {
 public:
  // Waits for the changes in progress. `limit_ms` counts from the end of that wait.
  TimedFreeze(HealHost& host, int64_t limit_ms);
  ~TimedFreeze();

  // Returns the position in the stream of updates at which the primary was frozen. It is empty if the heal or
  // comparison has been canceled, in which case nothing is frozen.
  const std::optional<Position>& position() const { return position_; }
  // Returns true if updates have been frozen without interruption since the constructor returned.
  bool holds() const;
  // Tells the primary, through HealHost::follow(), that the healed replica is at the frozen position and needs all
  // later updates. The freeze cannot end during that call. Returns true on success, and false, without telling the
  // primary, if the freeze has already ended.
  bool follow();

 private:
  HealHost& host_;
  std::optional<Position> position_;
  mutable Mutex<LockLevel::kFreeze> mutex_;
  ConditionVariable changed_;
  // The deadline is set only while updates are frozen.
  std::optional<std::chrono::steady_clock::time_point> deadline_ GUARDED_BY(mutex_);
  bool is_ending_ GUARDED_BY(mutex_) = false;
  std::thread timer_;
};

}  // namespace voldfs::replica
