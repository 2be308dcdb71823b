#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <vector>

#include "brick/base/task_pool.h"

namespace voldfs::fuse {

// Which requests a signal may end. The kernel sends an INTERRUPT through /dev/fuse even for a request that goes through
// a ring, so the INTERRUPT may come first. libfuse would then ask the kernel to repeat it, which the kernel does not do
// for a ring's request: so INTERRUPTs are taken in here. Any thread.
class Interrupts {
 public:
  // `look`: the shortest time between two looks at the parked requests.
  explicit Interrupts(std::chrono::milliseconds look = std::chrono::milliseconds(100)) : look_every_(look) {}

  // Call before the request is worked on. `flag`, false, is set when an INTERRUPT comes, at once if it has come
  // already; until park() or end().
  void begin(uint64_t unique, std::atomic<bool>& flag);
  // From here on interrupt() returns `ticket` (not 0) for the request. False: an INTERRUPT has come before.
  // `may_wait`: it may wait for another process's lock, for any time.
  bool park(uint64_t unique, uint64_t ticket, uint32_t thread, bool may_wait = true);
  // Call before the request is answered.
  void end(uint64_t unique);
  // Call when an INTERRUPT of the request has come. Returns the ticket of a parked one; otherwise 0.
  uint64_t interrupt(uint64_t unique);
  // Returns the requests between begin() and end(). One that may be waiting for a lock is left out unless `is_held_up`
  // is true of its ticket. That is called without any lock of this class.
  std::vector<uint64_t> unanswered(const std::function<bool(uint64_t ticket)>& is_held_up);

  // Has `look` called for all parked requests, again and again, until stop(). For the kernel tells of a request's first
  // signal alone, not of a SIGKILL that follows one which the process handles. And it does not tell of the first one if
  // that comes while the request is on its way into a ring (6.18, fs/fuse/dev_uring.c does not look at FR_INTERRUPTED
  // when it sets FR_SENT). Call before the first request.
  void look_after_parked(std::function<void(uint64_t ticket, uint32_t thread)> look) { look_at_ = std::move(look); }
  void stop() { later_.stop(); }

 private:
  void look();
  void look_later(std::chrono::milliseconds after);
  struct Request {
    uint64_t unique;
    std::atomic<bool>* flag;  // null: parked
    uint64_t ticket;
    uint32_t thread;  // whose request is parked
    bool may_wait = false;
  };
  struct Shard {
    std::mutex mutex;
    std::vector<Request> requests;  // guarded by mutex; few
    std::array<uint64_t, 16>
        early{};            // guarded by mutex; requests that were not there, the last ones. Numbers do not come back
    size_t next_early = 0;  // guarded by mutex
  };
  Shard& shard(uint64_t unique) { return shards_[unique / 2 % shards_.size()]; }  // the kernel counts in steps of 2
  std::array<Shard, 32> shards_;
  const std::chrono::milliseconds look_every_;
  std::function<void(uint64_t ticket, uint32_t thread)> look_at_;  // null: nobody does
  std::atomic<bool> looking_ = false;                              // look() will be called, and sees all parked now
  TaskPool later_;
};

}  // namespace voldfs::fuse
