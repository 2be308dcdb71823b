#pragma once

#include <atomic>
#include <chrono>
#include <future>
#include <stop_token>

#include "dht/map/volume_map.h"

namespace voldfs::dht {

// Bounds the time that a brick's own client takes to stop. A deposed primary cannot follow its successor before that,
// and is often cut off from the bricks that its client waits for. Beside a plain brick there is no hurry.
class StopLimit {
 public:
  // For ClientOptions::cancel. By the client's thread, when it mounts.
  std::stop_token token_for(const VolumeMap& map) {
    applies_ = map.is_replicated();
    return cancel_.get_token();
  }
  // The same for a client that may be cut off anywhere, also beside a plain brick.
  std::stop_token token() {
    applies_ = true;
    return cancel_.get_token();
  }
  // By the client's thread, last.
  void note_ended() { ended_.set_value(); }

  // Call before joining that thread. Gives it a moment to end its sessions in order, and then cuts its connections.
  void enforce() {
    if (end_.wait_for(kOrderlyEnd) == std::future_status::timeout && applies_) cancel_.request_stop();
  }

 private:
  static constexpr std::chrono::milliseconds kOrderlyEnd{300};

  std::atomic<bool> applies_ = false;
  std::stop_source cancel_;
  std::promise<void> ended_;
  const std::future<void> end_ = ended_.get_future();
};

}  // namespace voldfs::dht
