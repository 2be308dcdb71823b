#pragma once

#include <cstdint>
#include <vector>

#include "brick/base/mutex.h"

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
  std::vector<Operation> under_way_ GUARDED_BY(mutex_);  // the oldest first
  uint64_t tickets_ GUARDED_BY(mutex_) = 0;
  bool is_frozen_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
