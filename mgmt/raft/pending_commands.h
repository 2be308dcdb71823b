#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>

namespace voldfs::mgmt {

// The commands that a follower has received and not applied yet, by their index in the log. The leader may have
// answered them already, so a read waits for them; but only for a moment, since they may never be agreed on. Any
// thread.
class PendingCommands {
 public:
  // `patience`: from the receipt of the last command.
  explicit PendingCommands(std::chrono::milliseconds patience) : patience_(patience) {}

  void note_received(uint64_t index);
  void note_applied(uint64_t index);
  // Waits until those that were received before the call are applied. False: the patience has ended first.
  bool await_applied() const;

 private:
  const std::chrono::milliseconds patience_;
  mutable std::mutex mutex_;  // guards all below
  mutable std::condition_variable changed_;
  uint64_t received_ = 0, applied_ = 0;
  std::chrono::steady_clock::time_point received_at_;
};

}  // namespace voldfs::mgmt
