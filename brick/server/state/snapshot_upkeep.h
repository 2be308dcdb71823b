#pragma once

#include <atomic>

#include "brick/base/background_thread.h"
#include "brick/base/result.h"

namespace voldfs::status {
struct Snapshots;
}
namespace voldfs::store {
class Reserve;
}
namespace voldfs::store::past {
struct Past;
}

namespace voldfs::server {

// Does a brick's background work for snapshots. It frees the space of deleted snapshots, checks for missing layers, and
// reports the status. It starts its thread only when snapshots are enabled for the volume. Any thread may call it,
// unless a method says otherwise.
class SnapshotUpkeep {
 public:
  SnapshotUpkeep(store::past::Past& past, store::Reserve& reserve) : past_(past), reserve_(reserve) {}

  // heed_map() applies the current volume map, and starts the thread if necessary. Only one thread at a time may call
  // heed_map() or stop().
  void heed_map();
  void stop() { thread_.join(); }

  void list_changed() { thread_.notify(); }
  status::Snapshots status() const;

 private:
  void run();
  Result<void> merge_deleted();

  store::past::Past& past_;
  store::Reserve& reserve_;
  bool has_thread_ = false;
  std::string schedule_;  // The schedule that heed_map() saw last.
  std::atomic<int64_t> scheduled_since_s_ = 0;
  std::atomic<int> error_ = 0;  // The errno of the last round, or 0.
  BackgroundThread thread_;
};

}  // namespace voldfs::server
