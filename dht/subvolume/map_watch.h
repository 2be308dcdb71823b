#pragma once

#include <atomic>
#include <cstdint>
#include <functional>

#include "brick/base/background_thread.h"

namespace voldfs::dht {

// Fetches a newer map when a brick has told of one. On a thread of its own: the threads that hear of it must not wait,
// and a mount without requests is to learn of it too. Any thread.
class MapWatch {
 public:
  // False: the brick does not answer. It is asked again later, unless another one tells of a map meanwhile.
  using Fetch = std::function<bool(uint16_t ordinal)>;

  explicit MapWatch(Fetch fetch);

  void behind(uint16_t ordinal);
  void stop() { thread_.join(); }

 private:
  void run();

  const Fetch fetch_;
  std::atomic<uint16_t> told_ = 0;  // by this brick, since the last attempt; 0: none
  BackgroundThread thread_;
};

}  // namespace voldfs::dht
