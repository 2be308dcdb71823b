#pragma once

#include <list>
#include <set>
#include <string>

#include "brick/base/clock.h"
#include "brick/base/mutex.h"

namespace voldfs::replica {

// The clients that keep asking this replica who the primary is. They do that only while they have none. Any thread.
class PrimarySearches {
  using List = std::list<std::pair<std::string, int64_t>>;  // addresses, and since when

 public:
  // One connection's search, for as long as it lives.
  class Entry {
   public:
    Entry(PrimarySearches& all, const std::string& address) : all_(all) {
      const MutexLock lock(all_.mutex_);
      at_ = all_.list_.emplace(all_.list_.end(), address, boottime_ms());
    }
    ~Entry() {
      const MutexLock lock(all_.mutex_);
      all_.list_.erase(at_);
    }
    Entry(const Entry&) = delete;
    Entry& operator=(const Entry&) = delete;

   private:
    PrimarySearches& all_;
    List::iterator at_;
  };

  // The addresses of those that have searched for longer than a failover takes. The unix socket's is empty.
  std::set<std::string> lasting() const {
    constexpr int64_t kLastingMs = 5'000;
    std::set<std::string> addresses;
    const MutexLock lock(mutex_);
    for (const auto& [address, since_ms] : list_)
      if (boottime_ms() - since_ms >= kLastingMs) addresses.insert(address);
    return addresses;
  }

 private:
  mutable Mutex<LockLevel::kLeaf> mutex_;
  List list_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
