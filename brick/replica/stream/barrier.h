#pragma once

#include <cstdint>
#include <vector>

#include "brick/replica/util/lock_order.h"

namespace voldfs::replica {

// Knows which operations are under way, and can wait for them or keep new ones out. Any thread.
class Barrier {
 public:
  // Waits while the barrier is frozen. Returns the ticket for leave().
  uint64_t enter();
  void leave(uint64_t ticket);

  // Waits for the operations that have entered by now, and not for later ones.
  void await_entered();
  // Keeps new operations out until thaw(), and waits for all. A second caller waits for the first one's thaw().
  void freeze();
  void thaw();

  // For how long the oldest operation has been under way; 0: there is none.
  int64_t oldest_age_ms() const;

 private:
  struct Operation {
    uint64_t ticket;
    int64_t entered_ms;
  };

  mutable Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable left_, thawed_;
  std::vector<Operation> under_way_;  // guarded by mutex_; the oldest first
  uint64_t tickets_ = 0;              // guarded by mutex_
  bool is_frozen_ = false;            // guarded by mutex_
};

}  // namespace voldfs::replica
