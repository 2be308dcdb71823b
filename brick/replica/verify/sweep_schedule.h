#pragma once

#include <atomic>
#include <ctime>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/mutex.h"
#include "brick/replica/log/region.h"
#include "brick/replica/verify/limits.h"

namespace voldfs::replica {

// How much of each inode a comparison reads.
enum class Depth : uint8_t {
  kMetadata = 0,    // attributes and entries
  kUndigested = 1,  // also the data of quiet files that have no stored digest
  kAll = 2,
};

// Which sweep a replica needs: one of metadata after its start, because anything may have happened to its disk while it
// was down, and a deeper one each day. It outlasts the terms, so the next primary resumes. Any thread.
class SweepSchedule {
 public:
  struct Due {
    Depth depth = Depth::kMetadata;
    InodeKey from = kEndOfKeys;  // kEndOfKeys: none is due
  };

  Due due() {
    const MutexLock lock(mutex_);
    if (due_.from == kEndOfKeys && std::exchange(is_requested_, false)) due_ = {Depth::kMetadata, store::kRootKey};
    if (due_.from == kEndOfKeys && boottime_ms() - deep_ms_ >= kSweepEveryMs)
      due_ = {Depth::kUndigested, store::kRootKey};
    return due_;
  }
  // One of metadata is to begin after this call. It waits for the one that is under way.
  void request() {
    const MutexLock lock(mutex_);
    is_requested_ = true;
  }

  // The inodes in [from, limit) have been compared.
  void advance(Depth depth, const InodeKey& from, const InodeKey& limit) {
    const MutexLock lock(mutex_);
    if (depth > Depth::kMetadata) deep_ms_ = boottime_ms();
    if (depth < due_.depth || from > due_.from) return;
    due_.from = std::max(due_.from, limit);
    if (limit == kEndOfKeys) swept_at_ = std::time(nullptr);
  }

  // When the last sweep ended, or else when the process began. Seconds since 1970.
  int64_t swept_at() const { return swept_at_.load(); }

 private:
  std::atomic<int64_t> swept_at_ = std::time(nullptr);
  Mutex<LockLevel::kLeaf> mutex_;
  Due due_ GUARDED_BY(mutex_){Depth::kMetadata, store::kRootKey};
  bool is_requested_ GUARDED_BY(mutex_) = false;
  int64_t deep_ms_ GUARDED_BY(mutex_) = boottime_ms();
};

}  // namespace voldfs::replica
