#pragma once

#include <set>
#include <string>

#include "brick/base/mutex.h"
#include "tools/csi/call/answer.h"
#include "tools/csi/call/deadline.h"

namespace voldfs::csi {

// Lets one call at a time work on a claim. Any thread.
class ClaimLocks {
 public:
  class Lock {
   public:
    Lock(ClaimLocks& locks, std::string claim) : locks_(&locks), claim_(std::move(claim)) {}
    Lock(Lock&& other) noexcept : locks_(std::exchange(other.locks_, nullptr)), claim_(std::move(other.claim_)) {}
    Lock& operator=(Lock&&) = delete;
    ~Lock() {
      if (locks_ != nullptr) locks_->release(claim_);
    }

   private:
    ClaimLocks* locks_;
    std::string claim_;
  };

  // ABORTED: another call still has the claim at the deadline.
  Answer<Lock> take(const std::string& claim, const Deadline& deadline) {
    MutexLock lock(mutex_);
    while (!held_.insert(claim).second) {
      if (deadline.left_ms() == 0) return refuse(Code::ABORTED, "An earlier call on this claim is still in progress.");
      released_.wait_until(lock, deadline.at);
    }
    return Lock(*this, claim);
  }

 private:
  void release(const std::string& claim) {
    const MutexLock lock(mutex_);
    held_.erase(claim);
    released_.notify_all();
  }

  Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable released_;
  std::set<std::string> held_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::csi
