#pragma once

#include <functional>
#include <thread>

#include "brick/base/mutex.h"

namespace voldfs::test {

// A thread with an empty descriptor table of its own, from which daemons are started. A child of the test's own threads
// would inherit the test's open files and flush them at its exec. Linux 6.1 and 6.12 take the inode's lock for that,
// so a brick would never start while a write to such a file is waiting for it. Make it before any mount is used.
class Spawner {
 public:
  Spawner();
  ~Spawner();
  Spawner(const Spawner&) = delete;
  Spawner& operator=(const Spawner&) = delete;
  Spawner(Spawner&&) = delete;
  Spawner& operator=(Spawner&&) = delete;

  // Runs `job` on that thread and waits for it. One caller at a time.
  void run(const std::function<void()>& job);

 private:
  void serve();

  // It is held while the job runs.
  Mutex<LockLevel::kUnordered> mutex_;
  ConditionVariable changed_;
  const std::function<void()>* job_ GUARDED_BY(mutex_) = nullptr;
  bool ends_ GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace voldfs::test
