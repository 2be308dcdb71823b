#pragma once

#include <thread>
#include <vector>

#include "brick/base/mutex.h"
#include "dht/snapshot/reader.h"

namespace voldfs::dht {

// Runs the items of loops on a fixed set of threads. The items mostly wait for replies, so there are far more threads
// than CPUs. The caller of a loop works on it too, which is why loops can be nested without a deadlock. Any thread may
// call for_all(), and no loop may be running when the object is destroyed.
class ParallelLoops {
 public:
  explicit ParallelLoops(size_t threads);
  ~ParallelLoops();
  ParallelLoops(const ParallelLoops&) = delete;
  ParallelLoops& operator=(const ParallelLoops&) = delete;

  // Calls `body` for each index below `count`. After an error it starts no further item, waits for those that are
  // running, and returns the first error.
  Result<void> for_all(size_t count, const LoopBody& body);

 private:
  struct Loop {
    const size_t count;
    const LoopBody& body;
    size_t next = 0, running = 0;
    Result<void> outcome{};
    ConditionVariable ended{};

    bool has_item() const { return next < count && outcome.has_value(); }
  };

  void help();
  // Runs the next item, without the lock.
  void run_item(Loop& loop, NativeLock<LockLevel::kLeaf>& lock) REQUIRES(mutex_);

  // It also guards the members of each Loop.
  Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable has_work_;
  // The loops that have items left. The innermost ones are last and have priority, which limits the work in progress.
  std::vector<Loop*> open_ GUARDED_BY(mutex_);
  bool is_stopped_ GUARDED_BY(mutex_) = false;
  std::vector<std::thread> threads_;
};

}  // namespace voldfs::dht
