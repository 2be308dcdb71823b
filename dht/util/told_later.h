#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <utility>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/task_pool.h"

namespace voldfs::dht {

// Sends bricks what no operation waits for: many things in one request, some milliseconds late at most, or once the
// brick is back. Any thread.
template <class Thing>
class ToldLater {
 public:
  // Tells a brick of things, at least one; false: it cannot be told now.
  using Tell = std::function<bool(uint16_t brick, const std::vector<Thing>& things)>;
  struct Limits {
    size_t together;  // most things in one request
    size_t waiting;   // each time this many have gathered, add() sends them itself, blocking
    std::chrono::milliseconds interval{0};  // at least, between two sendings in the background
  };
  ToldLater(Limits limits, Tell tell) : limits_(limits), tell_(std::move(tell)) {}

  void add(uint16_t brick, const Thing& thing) {
    {
      std::lock_guard lock(mutex_);
      auto& waiting = waiting_[brick];
      waiting.push_back(thing);
      const std::chrono::milliseconds since(boottime_ms() - told_ms_);
      if (waiting.size() % limits_.waiting != 0) return schedule(std::max(kDelay, limits_.interval - since));
    }
    tell(brick);
  }

  void tell_all() {  // now
    std::lock_guard telling(telling_);
    std::vector<uint16_t> bricks;
    {
      std::lock_guard lock(mutex_);
      scheduled_ = false;
      told_ms_ = boottime_ms();
      for (const auto& [brick, things] : waiting_)
        if (!things.empty()) bricks.push_back(brick);
    }
    for (const uint16_t brick : bricks) tell(brick);
  }

  // What the brick is to hear of, for the caller to tell it along with something else; put back if it could not.
  std::vector<Thing> take(uint16_t brick) {
    std::lock_guard lock(mutex_);
    auto& waiting = waiting_[brick];
    const auto first = waiting.end() - static_cast<std::ptrdiff_t>(std::min(waiting.size(), limits_.together));
    std::vector<Thing> things(first, waiting.end());
    waiting.erase(first, waiting.end());
    return things;
  }

  void put_back(uint16_t brick, const std::vector<Thing>& things) {
    if (things.empty()) return;
    std::lock_guard lock(mutex_);
    auto& waiting = waiting_[brick];
    waiting.insert(waiting.end(), things.begin(), things.end());
    schedule(kRetryDelay);
  }

  void forget(uint16_t brick) {  // it has nothing to hear any more
    std::lock_guard lock(mutex_);
    waiting_[brick].clear();
  }

  void stop() { later_.stop(); }  // what has not been told is not

 private:
  static constexpr std::chrono::milliseconds kDelay{5}, kRetryDelay{500};

  void tell(uint16_t brick) {
    for (;;) {
      const std::vector<Thing> things = take(brick);
      if (things.empty()) return;
      if (!tell_(brick, things)) return put_back(brick, things);
    }
  }

  void schedule(std::chrono::milliseconds delay) {  // REQUIRES: mutex_
    if (std::exchange(scheduled_, true)) return later_.see_to_thread();
    later_.run(delay, [this] { tell_all(); });
  }

  const Limits limits_;
  const Tell tell_;
  std::mutex telling_;                              // so that tell_all() returns when all has been told; before mutex_
  std::mutex mutex_;                                // before TaskPool's
  std::map<uint16_t, std::vector<Thing>> waiting_;  // guarded by mutex_; by brick
  bool scheduled_ = false;                          // guarded by mutex_
  int64_t told_ms_ = 0;                             // guarded by mutex_
  TaskPool later_;
};

}  // namespace voldfs::dht
