#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <unordered_map>
#include <unordered_set>

#include "brick/base/task_pool.h"
#include "dht/files/held_locks.h"
#include "dht/names/namespace.h"
#include "dht/files/open_file.h"

namespace voldfs::dht {

// The POSIX and flock(2) locks of a mount: those that it holds, to take them again when a brick restarts, and those
// that it waits for, each under a ticket. Waiting for a lock blocks no thread. Any thread; mutex_ is never held
// across a request or a callback.
class LockWaits {
 public:
  using Granted = std::function<void(int error)>;

  // After a close(2) whose open may have ended, a conflict is checked so many times, with this delay between.
  static constexpr int kRefusalsMax = 20;
  static constexpr std::chrono::milliseconds kCloseDelay{1};

  LockWaits(const Topology& topology, Rpc& rpc) : topology_(topology), rpc_(rpc) {}
  // Ends the requests that are sent in the background.
  void stop() { later_.stop(); }
  // Drops the waits unanswered, and with them their opens. REQUIRES: no brick can notify any more.
  void clear();

  // Returns a ticket for exactly one lock(). cancel() works from now on.
  uint64_t reserve();
  void lock(const OpenFilePtr& file, const LockRequest& request, bool wait, const Caller& caller, uint64_t ticket,
            Granted granted);
  void cancel(uint64_t ticket);
  // Whether the request is waiting for its brick, as opposed to another holder of the lock.
  bool waits_for_brick(uint64_t ticket);
  // Releases all locks of an owner on a file.
  void drop(OpenFile& file, wire::LockKind kind, uint64_t owner, const Caller& caller);
  // Releases all locks that were taken through this open.
  void drop_open(OpenFile& file, const Caller& caller);
  // After the brick has restarted: takes the locks of this open again, and repeats its waits. False: the brick went
  // down again before it had answered.
  bool reclaim(OpenFile& file, bool lost);
  // The same at the brick to which the file is moving.
  bool reclaim_at(OpenFile& file, const OpenFile::Address& at, const Caller& caller, bool lost = false);

  // A brick has granted a lock that was waited for.
  void notified(uint16_t brick, const wire::LockBody& lock);

  wire::LockBody body(const OpenFile& file, const LockRequest& request) const;

 private:
  enum class State : uint8_t { kReserved, kSent, kQueued, kAgain };
  struct Wait {
    State state = State::kReserved;
    // Shared with the request on its way, which may outlive the Wait.
    std::shared_ptr<std::atomic<bool>> cancelled = std::make_shared<std::atomic<bool>>(false);
    bool wait = false;
    OpenFilePtr file;
    wire::LockBody lock{};
    Caller caller;
    Granted granted;
    uint16_t brick = 0;                     // where the file was when it was sent
    uint64_t reclaims = 0;                  // reclaims_ of its brick when it was sent
    std::vector<HeldLocks::Held> given_up;  // by held_.give_up() for this request
    bool is_unsure = false;                 // the brick may have carried it out: make_sure() if it fails
    int refusals = 0;                       // is_left_over()
  };

  Result<wire::Reply> call(OpenFile& file, wire::Op op, wire::LockBody lock, const Caller& caller);
  void send(uint64_t ticket);
  bool is_overtaken(const Wait& wait) const;  // REQUIRES: mutex_
  static bool is_left_over(Wait& wait);       // REQUIRES: mutex_
  // The parts of the range on which the owner neither has a lock by now nor asks for one, as unlocks.
  std::vector<wire::LockBody> not_taken_over(wire::LockBody lock);
  void send_again(uint64_t ticket);
  void answered(uint64_t ticket, const Result<wire::Reply>& reply);
  void give_up(uint64_t ticket, int error);
  void end(uint64_t ticket, int error);
  bool is_in_cycle(uint64_t ticket);
  void end_cycle(uint64_t ticket);
  std::vector<wire::LockOwner> waits_of(const wire::LockOwner& owner);
  void give_back(uint16_t brick, wire::LockBody lock);
  void make_sure(uint16_t brick, wire::LockBody failed);
  void tell_later(uint16_t brick, wire::Op op, const wire::LockBody& lock);
  void tell_again(uint16_t brick);
  Result<void> tell(uint16_t brick);
  Result<void> tell_first(uint16_t brick, const Caller& caller);

  struct Untold {
    wire::Op op{};
    wire::LockBody lock{};
  };
  bool is_over(const Untold& untold) const;  // REQUIRES: mutex_

  const Topology& topology_;
  Rpc& rpc_;
  std::mutex telling_;  // before mutex_
  std::mutex mutex_;
  std::unordered_map<uint64_t, Wait> waits_;         // guarded by mutex_
  HeldLocks held_;                                   // guarded by mutex_
  std::unordered_set<const OpenFile*> lock_owners_;  // guarded by mutex_; opens that may own locks themselves
  std::unordered_map<uint16_t, uint64_t> reclaims_;  // guarded by mutex_; by brick: calls of reclaim()
  std::map<uint16_t, std::deque<Untold>> untold_;    // guarded by mutex_; by brick, which was away; no deque is empty
  uint64_t next_ticket_ = 1;                         // guarded by mutex_
  TaskPool later_;                                      // last: its thread uses all of the above
};

}  // namespace voldfs::dht
