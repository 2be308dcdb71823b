#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/mutex.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

enum class HandOverCause : uint8_t { kSlowness, kCorruption, kDamagedHealSource, kDamagedInode };

// Keeps the primary's role from circling among replicas that each have damage, or each seem slow. It outlasts the
// terms. Any thread.
class HandOverBudget {
 public:
  // Counts a hand-over. Each cause has its own count, and within it each `inode`. False: there have been `count_max`
  // within `period_ms` of the first.
  bool spend(HandOverCause cause, unsigned count_max, int64_t period_ms, const InodeKey& inode = {}) {
    const MutexLock lock(mutex_);
    std::erase_if(spent_, [](const auto& each) { return each.second.ends_ms <= boottime_ms(); });
    Spent& spent = spent_.try_emplace({cause, inode}, Spent{boottime_ms() + period_ms}).first->second;
    if (spent.count >= count_max) return false;
    ++spent.count;
    return true;
  }

 private:
  struct Spent {
    int64_t ends_ms = 0;
    unsigned count = 0;
  };

  Mutex<LockLevel::kLeaf> mutex_;
  std::map<std::pair<HandOverCause, InodeKey>, Spent> spent_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
