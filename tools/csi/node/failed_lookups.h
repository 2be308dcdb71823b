#pragma once

#include <map>
#include <optional>
#include <string>

#include "brick/base/mutex.h"
#include "tools/csi/call/answer.h"
#include "tools/csi/call/deadline.h"

namespace voldfs::csi {

// Remembers for a short time the claims whose lookup has found no brick to answer. A lookup holds the claim's lock, so
// during an outage the calls of all its pods would otherwise wait in turn, and delay the pods that are ending.
// Any thread may use it.
class FailedLookups {
 public:
  void note(const std::string& claim, const Refusal& refusal) {
    const MutexLock lock(mutex_);
    std::erase_if(by_claim_, [](const auto& each) { return each.second.expiry.left_ms() == 0; });
    by_claim_.insert_or_assign(claim, Failure{refusal, Deadline::in_ms(kLookUpPauseMs)});
  }

  std::optional<Refusal> recent(const std::string& claim) const {
    const MutexLock lock(mutex_);
    const auto found = by_claim_.find(claim);
    if (found == by_claim_.end() || found->second.expiry.left_ms() == 0) return std::nullopt;
    return found->second.refusal;
  }

 private:
  struct Failure {
    Refusal refusal;
    Deadline expiry;
  };

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::map<std::string, Failure> by_claim_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::csi
