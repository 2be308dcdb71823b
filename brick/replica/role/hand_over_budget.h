#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/mutex.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// Why a primary wants to hand its role to another replica:
//
//   kSlowness            Its disk or its network link is slow.
//   kCorruption          The kernel has reported damaged file system metadata, and the affected inode is unknown.
//   kDamagedHealSource   A heal cannot read something that it has to copy from the primary.
//   kDamagedInode        The primary's copy of a particular inode is unreadable or wrong.
enum class HandOverCause : uint8_t { kSlowness, kCorruption, kDamagedHealSource, kDamagedInode };

// Limits how often a replica hands over the primary role for the same cause. Without a limit, the role would circulate
// forever among replicas that are all damaged or all seem slow, and each change interrupts the clients.
//
// A primary calls spend() before such a hand-over, and keeps its role if the call returns false. The Replica owns the
// budget, so the counts survive when the role leaves and comes back. They are kept only in memory. The class is
// thread-safe.
class HandOverBudget {
 public:
  // Counts one hand-over and returns true, unless `count_max` have already been counted in the current period. A period
  // starts with its first hand-over and lasts for `period_ms`. Each pair of `cause` and `inode` has its own count. Only
  // kDamagedInode is used with an inode.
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
    int64_t ends_ms = 0;  // When the period ends, on the clock of boottime_ms().
    unsigned count = 0;
  };

  Mutex<LockLevel::kLeaf> mutex_;
  std::map<std::pair<HandOverCause, InodeKey>, Spent> spent_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
