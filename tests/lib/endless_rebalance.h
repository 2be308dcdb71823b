#pragma once

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <stop_token>
#include <thread>
#include <vector>

#include "brick/base/status/status.h"
#include "brick/client/brick_client.h"
#include "dht/map/volume_map.h"

namespace voldfs::test {

// Gives the running voldbricks of a volume one forced rebalance after the other, without any voldmgmt. Each task takes
// all weight from another brick, so every file moves again and again. Bricks may be down meanwhile.
class EndlessRebalance {
 public:
  EndlessRebalance(dht::VolumeMap map, std::filesystem::path map_file);
  // Waits for a last fix-layout, which removes obsolete stubs, and writes its map to the file. Failures are gtest's.
  ~EndlessRebalance();
  EndlessRebalance(const EndlessRebalance&) = delete;
  EndlessRebalance& operator=(const EndlessRebalance&) = delete;

  // At least so many have been made. Any thread.
  uint64_t moves() const { return moves_; }
  uint64_t flips() const { return flips_; }

 private:
  void run(const std::stop_token& stop);
  void begin_task();
  // Gives the map to each brick that lacks it. Returns the reports of the bricks that answer.
  std::vector<status::MoverReport> poll();

  const std::filesystem::path map_file_;
  client::ClientOptions client_;
  dht::VolumeMap map_;                   // the thread's, while that runs
  std::vector<uint64_t> told_versions_;  // by brick; likewise
  std::atomic<uint64_t> moves_ = 0, flips_ = 0;
  std::jthread thread_;
};

}  // namespace voldfs::test
