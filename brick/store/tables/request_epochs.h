#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <stop_token>
#include <thread>

namespace voldfs::store {

// Lets one thread wait for the requests that are under way, and holds up none of them.
class RequestEpochs {
 public:
  // Lives as long as a request. Any thread.
  class [[nodiscard]] Pass {
   public:
    explicit Pass(RequestEpochs& epochs) : running_(epochs.running_.at(epochs.epoch_ % 2)) { ++running_; }
    ~Pass() { --running_; }
    Pass(const Pass&) = delete;
    Pass& operator=(const Pass&) = delete;

   private:
    std::atomic<uint32_t>& running_;
  };

  // Returns when every Pass from before the call has ended, or on `stop`.
  void drain(const std::stop_token& stop) {
    for (size_t turn = 0; turn < running_.size(); ++turn) {
      const std::atomic<uint32_t>& former = running_.at(epoch_++ % 2);
      while (former != 0 && !stop.stop_requested()) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }

 private:
  std::atomic<uint32_t> epoch_ = 0;
  std::array<std::atomic<uint32_t>, 2> running_{};
};

}  // namespace voldfs::store
