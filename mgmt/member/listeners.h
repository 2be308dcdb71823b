#pragma once

#include <functional>
#include <string>

#include "brick/base/mutex.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The callbacks through which the rooms above hear of changes and events. A callback must not block, because it usually
// runs on the log's thread.
//
// Any thread. mutex_ is held while a callback runs, so a callback that has been replaced does not run any more.
class Listeners {
 public:
  using OnChange = std::function<void()>;
  // `of_the_state`: a command caused the event, so every node sees it by itself.
  using OnEvent = std::function<void(const std::string& type, Json data, bool of_the_state)>;

  // Null removes the callback.
  void set_on_change(OnChange callback) {
    const MutexLock lock(mutex_);
    on_change_ = std::move(callback);
  }
  void set_on_event(OnEvent callback) {
    const MutexLock lock(mutex_);
    on_event_ = std::move(callback);
  }

  // Runs `publish` and then, if `notify`, the change callback. Both run under the lock, so a thread that has seen the
  // new state cannot remove the callback before it has run.
  void publish_change(const std::function<void()>& publish, bool notify) {
    const MutexLock lock(mutex_);
    publish();
    if (notify && on_change_) on_change_();
  }

  void emit_event(const std::string& type, Json data, bool of_the_state) {
    const MutexLock lock(mutex_);
    if (on_event_) on_event_(type, std::move(data), of_the_state);
  }

 private:
  // The callbacks and `publish` take their own locks while this one is held.
  Mutex<LockLevel::kUnordered> mutex_;
  OnChange on_change_ GUARDED_BY(mutex_);
  OnEvent on_event_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::mgmt
