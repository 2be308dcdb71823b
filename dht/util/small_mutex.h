#pragma once

#include <atomic>

namespace voldfs::dht {

// A mutex of four bytes instead of forty, for what there is a great many of. For short sections; neither recursive nor
// fair.
class SmallMutex {
 public:
  void lock() {
    while (taken_.exchange(1, std::memory_order_acquire) != 0) taken_.wait(1, std::memory_order_relaxed);
  }
  // Sequentially consistent: notify_one() looks for waiting threads only after it.
  void unlock() {
    taken_.store(0);
    taken_.notify_one();
  }

 private:
  std::atomic<int> taken_ = 0;
};

}  // namespace voldfs::dht
