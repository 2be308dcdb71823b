#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>

#include "dht/util/later.h"

namespace voldfs::dht {

// Runs requests in the background, several for each brick at once. A brick that hangs holds up only its own. Threads
// start when they are first needed. Any thread; mutex_ comes before that of Later.
class LaterPool {
 public:
  static constexpr size_t kThreadsPerBrick = 4;

  ~LaterPool() { stop(); }

  void run(uint16_t brick, std::function<void()> task);
  void see_to_threads(uint16_t brick);  // as in Later
  void stop();                          // drops the tasks that have not begun; joins

 private:
  struct Lane {
    std::atomic<size_t> tasks = 0;
    Later later;
  };

  std::mutex mutex_;  // guards all below
  bool is_stopped_ = false;
  std::map<uint16_t, std::array<Lane, kThreadsPerBrick>> lanes_;  // constant once it is stopped
};

}  // namespace voldfs::dht
