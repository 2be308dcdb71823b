#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/config/snapshot_schedule.h"
#include "brick/client/brick_client.h"
#include "dht/repair/stop_limit.h"

namespace voldfs::dht {

class Volume;

struct SnapshotAgentOptions {
  client::ClientOptions client{};    // without a secret
  int64_t poll_interval_ms = 500;    // at the brick's map and the clock
  int64_t sync_interval_ms = 3'000;  // between two exchanges of the bricks' lists
  int64_t retry_delay_ms = 30'000;   // until a scheduled snapshot that has failed is tried again, or its period if less
  int64_t abandon_timeout_ms = 600'000;  // an attempt that is older has lost its taker
  // A snapshot is in use for one period of the schedule after a client has last used it, but within these bounds.
  int64_t in_use_min_ms = 10'000, in_use_max_ms = 600'000;
  int64_t deferral_max_ms = 86'400'000;  // for which an expired snapshot stays because it is in use
};

// Runs the schedule, passes the list of snapshots between the bricks, and aborts abandoned attempts. It is idle and
// unconnected unless its brick is the root's home of a volume with snapshots. Made and stopped by one thread.
class SnapshotAgent {
 public:
  struct Brick {
    uint16_t ordinal = 0;
    std::function<uint64_t()> maps_taken{};
    std::function<std::string()> map{};
    std::function<std::vector<uint8_t>()> servers_key{};  // returns none if the brick lacks it
  };

  SnapshotAgent(Brick brick, SnapshotAgentOptions options);
  ~SnapshotAgent();

  // Has the thread begin nothing new. Returns at once.
  void ask_to_stop() { thread_.stop(); }

 private:
  void run();
  void refresh_map();
  void run_due_tasks(const VolumeMap& map);
  Explained<void> sync_list(const VolumeMap& map);
  Explained<void> take_scheduled();
  Explained<void> delete_expired(size_t count_max);
  // Removes those that are in use from `expired`, which are some of `listed` snapshots.
  void defer_snapshots_in_use(std::vector<Snapshot>& expired, size_t listed);
  Explained<void> abort_abandoned();
  // Logs an error, unless it is the same as the last time. Returns whether there is none.
  bool log_outcome(const char* task, const Explained<void>& outcome);

  const Brick brick_;
  const SnapshotAgentOptions options_;

  // The thread's own.
  std::optional<uint64_t> maps_taken_;
  std::optional<VolumeMap> map_;  // none: there is nothing to do here
  SnapshotSchedule schedule_;
  std::unique_ptr<Volume> volume_;
  SnapshotList list_;
  int64_t next_sync_ms_ = 0, next_take_ms_ = 0, next_abort_ms_ = 0;  // at the earliest
  std::map<std::string, std::string> last_errors_;                   // by duty
  std::map<uint32_t, int64_t> deferred_since_ms_;                    // by the number of an expired snapshot

  StopLimit stop_limit_;
  BackgroundThread thread_;
};

}  // namespace voldfs::dht
