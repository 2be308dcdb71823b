#pragma once

#include <chrono>
#include <cstdint>
#include <unordered_map>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/base/result.h"

namespace voldfs::store {

// Knows which changes the file system's journal may not have committed yet, and has it commit them. A change is known
// by a key of the caller's choice. A thread of its own commits each one within kPeriod. Any thread; only the
// lock of that thread's Wakeup is taken under the mutex.
class JournalSync {
 public:
  static constexpr std::chrono::seconds kPeriod{5};

  // `folder`: of `.voldfs`, outlives this. `is_synced`: false if an earlier process may have left changes, which then
  // count under every key. Uses the calling thread's disk.
  JournalSync(int folder, bool is_synced);

  // Call after the change.
  void note(uint64_t key);
  bool is_pending(uint64_t key) const;

  // Returns when all earlier changes of names are durable, on every replica in sync.
  Result<void> sync();
  Result<void> sync_if_pending(uint64_t key) { return is_pending(key) ? sync() : Result<void>(); }

  uint64_t count() const;  // of syncs

 private:
  static constexpr size_t kKeysMax = 1 << 17;  // then the thread syncs early

  void run();

  const int folder_;
  mutable Mutex<LockLevel::kUnordered> mutex_;
  // Maps each key to the number of syncs that had started before the change.
  std::unordered_map<uint64_t, uint64_t> pending_ GUARDED_BY(mutex_);
  uint64_t begun_ GUARDED_BY(mutex_) = 0;
  // If it is not 0, every key is pending until the sync with this number has finished.
  uint64_t all_pending_until_ GUARDED_BY(mutex_);
  BackgroundThread thread_;
};

}  // namespace voldfs::store
