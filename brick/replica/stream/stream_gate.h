#pragma once

#include <cstdint>
#include <functional>
#include <map>

#include "brick/base/clock.h"
#include "brick/base/mutex.h"
#include "brick/replica/stream/limits.h"
#include "brick/server/state/replica_set.h"

namespace voldfs::replica {

// Every reply waits for the records before it. So while small requests meet large writes, this gate lets only a window
// of the writers' bytes into the stream. The window follows the delay of their confirmation, as in LEDBAT (RFC 6817).
// The gate only delays: no invariant depends on it. Lives for a term. Any thread.
class StreamGate {
 public:
  explicit StreamGate(std::function<int64_t()> now_us = monotonic_us) : now_us_(std::move(now_us)) {}

  // As server::ReplicaSet's.
  void note_small_request();
  size_t await_turn(const server::ReplicaSet::Write& write, size_t bytes);

  // A record with at least kEagerBytes of data is in the stream.
  void appended(uint64_t index, size_t bytes);
  // All awaited secondaries have applied the records up to `index`.
  void confirmed(uint64_t index);
  // Nobody waits any more.
  void open_permanently();

  size_t waiting() const;

 private:
  struct Unconfirmed {
    size_t bytes;
    int64_t appended_us;
  };
  // A period in which writers have come without a pause.
  struct Demand {
    int64_t since_us = 0;
    uint64_t passed_bytes = 0;
  };

  bool is_limiting(int64_t now_us) const REQUIRES(mutex_) {
    return !is_over_ && now_us < limits_until_us_ && now_us >= open_until_us_;
  }
  bool has_proved_slow(int64_t now_us) REQUIRES(mutex_);
  void adapt_window(size_t bytes, int64_t delay_us) REQUIRES(mutex_);
  void wake_first() REQUIRES(mutex_);

  const std::function<int64_t()> now_us_;

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::multimap<int64_t, ConditionVariable*> waiters_ GUARDED_BY(mutex_);  // in the order of their turns
  std::map<uint64_t, Unconfirmed> records_ GUARDED_BY(mutex_);             // by index
  uint64_t confirmed_ GUARDED_BY(mutex_) = 0;
  size_t unconfirmed_bytes_ GUARDED_BY(mutex_) = 0;
  size_t admitted_bytes_ GUARDED_BY(mutex_) = 0;  // and not appended yet
  int64_t admitted_us_ GUARDED_BY(mutex_) = 0;
  Demand demand_ GUARDED_BY(mutex_);
  size_t window_bytes_ GUARDED_BY(mutex_) = kGateWindowMin;
  int64_t base_delay_us_ GUARDED_BY(mutex_) = kGateSlowAfterUs;  // of a record that meets no queue
  int64_t limits_until_us_ GUARDED_BY(mutex_) = 0, open_until_us_ GUARDED_BY(mutex_) = 0;
  uint64_t confirmed_while_open_ GUARDED_BY(mutex_) = 0;  // bytes
  bool is_over_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
