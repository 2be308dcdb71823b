#pragma once

#include <cstdint>
#include <vector>

#include "brick/base/mutex.h"

namespace voldfs::replica {

// Tracks the operations that are in progress, so that another thread can wait for them or block new ones. The Sequencer
// wraps each change of the primary's files in enter() and leave(). A reply then uses await_entered(), and a checkpoint
// (a sync of all files up to one change) uses freeze() and thaw() to get a moment in which nothing changes.
//
// The class resembles a reader-writer lock in which the operations are the readers. Unlike such a lock, it can wait for
// the earlier operations without blocking later ones, and it knows how long the oldest one has been running, which
// reveals a hung disk. Any thread may call any method, but a thread that is between enter() and leave() must not call a
// method that waits.
class Barrier {
 public:
  // Starts an operation, and returns the ticket to pass to leave(). Blocks while the barrier is frozen.
  uint64_t enter();
  void leave(uint64_t ticket);

  // Waits until all operations that entered before this call have left. It neither blocks nor waits for later ones.
  void await_entered();

  // Blocks new operations until thaw(), and waits until all running operations have left. If the barrier is already
  // frozen, the call first waits for the other caller's thaw().
  void freeze();
  void thaw();

  // Returns how long the oldest operation has been in progress, or 0 if there is none.
  int64_t oldest_age_ms() const;

 private:
  struct Operation {
    uint64_t ticket;
    int64_t entered_ms;
  };

  mutable Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable left_, thawed_;
  std::vector<Operation> under_way_ GUARDED_BY(mutex_);  // The oldest operation comes first.
  uint64_t tickets_ GUARDED_BY(mutex_) = 0;              // The last ticket that was issued.
  bool is_frozen_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
