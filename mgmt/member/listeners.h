#pragma once

#include <functional>
#include <mutex>
#include <string>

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
    const std::lock_guard lock(mutex_);
    on_change_ = std::move(callback);
  }
  void set_on_event(OnEvent callback) {
    const std::lock_guard lock(mutex_);
    on_event_ = std::move(callback);
  }

  // Runs `publish` and then, if `notify`, the change callback. Both run under the lock, so a thread that has seen the
  // new state cannot remove the callback before it has run.
  void publish_change(const std::function<void()>& publish, bool notify) {
    const std::lock_guard lock(mutex_);
    publish();
    if (notify && on_change_) on_change_();
  }

  void emit_event(const std::string& type, Json data, bool of_the_state) {
    const std::lock_guard lock(mutex_);
    if (on_event_) on_event_(type, std::move(data), of_the_state);
  }

 private:
  std::mutex mutex_;  // guards all below
  OnChange on_change_;
  OnEvent on_event_;
};

}  // namespace voldfs::mgmt
