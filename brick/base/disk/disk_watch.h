#pragma once

#include <atomic>
#include <cstdint>
#include <functional>

#include "brick/base/background_thread.h"
#include "brick/base/clock.h"
#include "brick/base/disk/disk_health.h"

namespace voldfs {

// Looks at a brick's file system from a thread of its own, so that nobody else hangs with it. Any thread.
class DiskWatch {
 public:
  struct Options {
    const char* thread_name = "";
    int64_t period_ms = 0;
    int64_t hang_ms = INT64_MAX;              // a look that takes this long counts as a failure
    bool looks_first = false;                 // in the constructor
    std::function<bool()> has_other_fault{};  // true counts as a failure too; may be empty
  };
  using AfterLook = std::function<void(DiskHealth before, DiskHealth now)>;

  // `dot`, a descriptor of `.voldfs`, is borrowed.
  DiskWatch(int dot, Options options, AfterLook after_look)
      : dot_(dot), options_(std::move(options)), after_look_(std::move(after_look)) {
    if (options_.looks_first) look();
    thread_.start(options_.thread_name, [this] {
      while (thread_.wait(options_.period_ms)) look();
    });
  }

  // Whether the disk takes writes.
  bool is_ok() const {
    const int64_t since_ms = looking_since_ms_.load();
    return health_.load() == DiskHealth::kOk && (since_ms == 0 || boottime_ms() - since_ms < options_.hang_ms);
  }

 private:
  void look() {
    looking_since_ms_ = boottime_ms();
    const DiskHealth now =
        options_.has_other_fault && options_.has_other_fault() ? DiskHealth::kFailed : disk_health(dot_);
    looking_since_ms_ = 0;
    after_look_(health_.exchange(now), now);
  }

  const int dot_;
  const Options options_;
  const AfterLook after_look_;
  std::atomic<DiskHealth> health_{DiskHealth::kOk};
  std::atomic<int64_t> looking_since_ms_{0};  // 0: between two looks
  BackgroundThread thread_;
};

}  // namespace voldfs
