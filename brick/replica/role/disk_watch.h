#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <thread>

#include "brick/replica/role/wakeup.h"

namespace voldfs::replica {

// Looks at the replica's file system from a thread of its own, so that nobody else hangs with it. Any thread.
class DiskWatch {
 public:
  // `dot` is borrowed. A look that takes `hang_ms` counts as a failure. `tend` is called after each good one.
  DiskWatch(int dot, int64_t hang_ms, std::function<void()> tend);
  ~DiskWatch();
  DiskWatch(const DiskWatch&) = delete;
  DiskWatch& operator=(const DiskWatch&) = delete;

  // Whether it takes writes.
  bool is_ok() const;

 private:
  void run();

  const int dot_;
  const int64_t hang_ms_;
  const std::function<void()> tend_;
  std::atomic<bool> was_ok_{true};
  std::atomic<int64_t> looking_since_ms_{0};  // 0: between two looks
  Wakeup wakeup_;
  std::thread thread_;
};

}  // namespace voldfs::replica
