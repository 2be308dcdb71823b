#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/mutex.h"
#include "brick/replica/stream/limits.h"
#include "brick/server/state/replica_set.h"

namespace voldfs::replica {

// Keeps large writes from delaying small requests on a primary. Every reply waits until the secondaries have applied
// (confirmed) all earlier records of the replication stream, so one bulk writer with megabytes in flight would slow
// down every other client. While small requests compete with large writes, the gate therefore limits the unconfirmed
// bytes to a window. The window shrinks when confirmations take longer than the path requires, and grows otherwise, as
// in LEDBAT (RFC 6817). Writers that have the stream to themselves are not throttled, so the creates and syncs
// of a thread that writes large files do not count as competition.
//
// The CommitTracker owns one gate for each term (the period from a primary's election until it loses the role). A
// writer calls await_turn() before it takes any lock, the Sequencer calls appended() once the record is in the stream,
// and the CommitTracker calls confirmed(). The gate only adds delays, so correctness does not depend on it. Any thread
// may call any method.
class StreamGate {
 public:
  using Thread = server::ReplicaSet::Thread;

  // `now_us` is a monotonic clock in microseconds, which tests replace.
  explicit StreamGate(std::function<int64_t()> now_us = monotonic_us) : now_us_(std::move(now_us)) {}

  // Notes that `thread` is waiting for a small request. If large writes are in its way, the gate throttles them for the
  // next kGateHoldUs, unless the thread has a free request left.
  void note_small_request(const Thread& thread);

  // Notes that `thread` is writing a large file. Its earlier small requests no longer make the gate throttle, and nor
  // do its next kGateFreeRequests. Does nothing for the pid 0, which may stand for many threads.
  void note_large_batch(const Thread& thread);

  // Waits until the next `bytes` of `write` may enter the stream, and returns how many of them to write now. The result
  // is less than `bytes` only if the write is divisible. Fewer than kEagerBytes pass without waiting.
  size_t await_turn(const server::ReplicaSet::Write& write, size_t bytes);

  // Notes that the record `index`, with `bytes` of data, has entered the stream. Records with fewer than kEagerBytes
  // are not reported.
  void appended(uint64_t index, size_t bytes);

  // Notes that all secondaries that replies wait for have applied the records up to `index`.
  void confirmed(uint64_t index);

  // Releases all waiting writers and disables the gate. It is called at the end of the term.
  void open_permanently();

  // Returns the number of writers that are waiting in await_turn().
  size_t waiting() const;

 private:
  struct Unconfirmed {
    size_t bytes;
    int64_t appended_us;
  };

  struct KnownThread {
    Thread thread{};
    int64_t seen_us = 0;
    int64_t limits_until_us = 0;  // The gate throttles for this thread's sake until then.
    uint32_t free_requests = 0;
  };

  // A period in which writers have arrived without a pause. It is used to measure the rate of the stream.
  struct Demand {
    int64_t since_us = 0;
    uint64_t passed_bytes = 0;
  };

  bool is_limiting(int64_t now_us) const REQUIRES(mutex_) {
    return !is_over_ && now_us < limits_until_us_ && now_us >= open_until_us_;
  }

  // Returns the thread's entry in threads_, which is new if the thread was unknown.
  KnownThread& remember(const Thread& thread) REQUIRES(mutex_);

  // If demand_ has lasted for kGateSlowAfterUs, starts a new period, and returns whether the rate of the old one was
  // below kGateBytesPerUsMin. Otherwise returns false.
  bool has_proved_slow(int64_t now_us) REQUIRES(mutex_);

  // Adjusts the window after a record with `bytes` of data has taken `delay_us` to be confirmed.
  void adapt_window(size_t bytes, int64_t delay_us) REQUIRES(mutex_);
  void wake_first() REQUIRES(mutex_);

  const std::function<int64_t()> now_us_;

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::multimap<int64_t, ConditionVariable*> waiters_ GUARDED_BY(mutex_);  // Sorted by whose turn comes first.
  std::map<uint64_t, Unconfirmed> records_ GUARDED_BY(mutex_);             // The unconfirmed records, by index.
  uint64_t confirmed_ GUARDED_BY(mutex_) = 0;                              // The last index passed to confirmed().
  size_t unconfirmed_bytes_ GUARDED_BY(mutex_) = 0;
  size_t admitted_bytes_ GUARDED_BY(mutex_) = 0;  // Bytes that have passed the gate, but are not appended yet.
  int64_t admitted_us_ GUARDED_BY(mutex_) = 0;    // When a write last passed while the gate was throttling.
  Demand demand_ GUARDED_BY(mutex_);
  size_t window_bytes_ GUARDED_BY(mutex_) = kGateWindowMin;
  int64_t base_delay_us_ GUARDED_BY(mutex_) = kGateSlowAfterUs;  // The estimated delay without any queue.
  std::vector<KnownThread> threads_ GUARDED_BY(mutex_);          // At most kGateThreadsMax.
  // The gate throttles until limits_until_us_, the latest time of any thread, except that a slow stream keeps it open
  // until open_until_us_.
  int64_t limits_until_us_ GUARDED_BY(mutex_) = 0, open_until_us_ GUARDED_BY(mutex_) = 0;
  uint64_t confirmed_while_open_ GUARDED_BY(mutex_) = 0;  // Bytes confirmed since a slow stream opened the gate.
  bool is_over_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
