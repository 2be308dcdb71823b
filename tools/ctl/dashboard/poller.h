#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>

#include "brick/base/mutex.h"
#include "brick/base/result.h"

namespace voldfs::ctl {

// Calls a function again and again on a thread of its own, and keeps its last good result. So a source that hangs
// delays neither the page nor another source, and more viewers put no more load on the cluster. Any thread.
class Poller {
 public:
  using Source = std::function<Explained<nlohmann::json>()>;

  // `pause` lies between the end of one call and the start of the next. It grows with slow calls, which take at most a
  // third of the time, so that an overloaded cluster is not kept busy.
  Poller(std::chrono::milliseconds pause, Source source);

  // Returns {value, age_ms, error}. The first two are null until a call has succeeded. `error` is that of the last
  // call.
  nlohmann::json latest() const;
  // Asks for another call as soon as that share allows.
  void refresh();

 private:
  void run(const std::stop_token& stop);

  const std::chrono::milliseconds pause_;
  const Source source_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::condition_variable_any wake_;  // with mutex_
  bool is_due_ GUARDED_BY(mutex_) = false;
  nlohmann::json value_ GUARDED_BY(mutex_);
  int64_t value_ms_ GUARDED_BY(mutex_) = 0;  // CLOCK_BOOTTIME
  std::string error_ GUARDED_BY(mutex_);
  std::jthread thread_;  // last: it uses the others
};

}  // namespace voldfs::ctl
