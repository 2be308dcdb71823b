#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/disk/pacer.h"
#include "brick/base/mutex.h"
#include "brick/client/brick_client.h"
#include "dht/map/volume_map.h"
#include "dht/node/location.h"
#include "dht/repair/stop_limit.h"

namespace voldfs::dht {

// The thread that does one brick's part of the volume's task, as a client beside it (docs/design/rebalance.md). It
// mounts the volume only while there is work. Made and stopped by one thread.
class Mover {
 public:
  struct Brick {
    SubvolumeId ordinal = 0;
    uint32_t generation = 0;  // of its disk
    std::function<uint64_t()> map_version;
    std::function<std::string()> map;  // the newest that the brick has met
    std::vector<uint8_t> secret;
    Pacer& pacer;                           // outlives the mover
    std::function<std::string()> report{};  // the progress that the brick shows, as JSON
  };

  Mover(Brick brick, client::ClientOptions client);
  ~Mover();
  Mover(const Mover&) = delete;
  Mover& operator=(const Mover&) = delete;

  // Has the thread begin nothing new. Returns at once.
  void ask_to_stop();

 private:
  void run();
  // False: it is to stop, or the brick has another map than this.
  bool sleep(std::chrono::milliseconds duration, uint64_t map_version);
  bool has_part_in(const VolumeMap& map) const;
  enum class Outcome : uint8_t { kHasNoPart, kEnded, kUnfinished };
  Outcome work(const std::string& map_json);
  bool is_done(Outcome outcome) const;

  const Brick brick_;
  const client::ClientOptions client_;
  // It only keeps a wake-up from getting lost. brick_.map_version() is called while it is held.
  Mutex<LockLevel::kUnordered> mutex_;
  ConditionVariable changed_;
  std::atomic<bool> stop_ = false;
  StopLimit stop_limit_;
  std::thread thread_;
};

}  // namespace voldfs::dht
