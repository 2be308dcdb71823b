#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <mutex>
#include <string>
#include <vector>

#include "brick/base/unique_fd.h"
#include "brick/wire/ops.h"

namespace voldfs::server {

// The notifications of a session's client: kept until acknowledged, so that a lost control connection loses none (they
// are all sent again over the next one; clients recognize a repetition). Filled by any thread, emptied by the thread of
// the control connection, which sleeps on wake_fd().
class Notifications {
 public:
  Notifications();

  // Encodes and queues one; returns its number. 0: kNotificationsMax are waiting, the client does not listen.
  uint64_t push(wire::Op op, const void* body, size_t body_size, std::string_view name, uint64_t map_version);
  void acknowledge(uint64_t sequence);
  bool is_pending(uint64_t sequence, wire::Op op) const;  // sent as `op`, and not acknowledged
  // Waits until the client has acknowledged the notification, or has connected anew: before that it drops all that a
  // recall could ask it to drop, except names. False: `deadline` (CLOCK_BOOTTIME, ms) or give_up() came first.
  bool await_acknowledged(uint64_t sequence, int64_t deadline);

  // The brick stops, or the client has left: ends all waits for acknowledgements, and wakes the control connection.
  void give_up();

  // A new control connection takes over; returns its token. That of the one before is void. 0: the one that has taken
  // over was accepted later (monotonic_us()), so that the client has given this one up.
  uint64_t attach(int64_t accepted_us = INT64_MAX);
  // Frames to be sent by the holder of `token`, in order; marks them as sent. The others are there once some of
  // kNotificationsSentMax are acknowledged.
  std::vector<std::string> take(uint64_t token);
  bool attached(uint64_t token) const;
  bool all_sent() const;  // over the last control connection
  // Readable when there is something to take or a new control connection came. Cleared by take().
  int wake_fd() const { return wake_.get(); }
  void wake();
  size_t waiting() const;

 private:
  struct Pending {
    uint64_t sequence;
    uint64_t token;    // of the control connection at that time
    bool needs_answer;  // a recall that a new control connection does not settle
    std::string frame;
  };

  std::deque<Pending>::const_iterator find(uint64_t sequence) const;  // REQUIRES: mutex_ is held

  unique_fd wake_;  // eventfd
  mutable std::mutex mutex_;
  std::condition_variable acknowledged_;
  std::deque<Pending> pending_;  // guarded by mutex_; by sequence
  size_t sent_ = 0;              // guarded by mutex_: how many of pending_, from the front
  uint64_t last_sequence_ = 0;   // guarded by mutex_
  uint64_t token_ = 0;           // guarded by mutex_
  int64_t accepted_us_ = 0;      // guarded by mutex_: of token_'s connection
  bool given_up_ = false;        // guarded by mutex_
};

}  // namespace voldfs::server
