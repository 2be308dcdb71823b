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

// Frees the room of deleted snapshots, looks for missing layers, and reports. It has a thread only if the volume has
// snapshots turned on. Any thread, unless said otherwise.
class SnapshotUpkeep {
 public:
  SnapshotUpkeep(store::past::Past& past, store::Reserve& reserve) : past_(past), reserve_(reserve) {}

  // These two are for one thread at a time.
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
  std::string schedule_;  // heed_map()'s
  std::atomic<int64_t> scheduled_since_s_ = 0;
  std::atomic<int> error_ = 0;  // of the last round
  BackgroundThread thread_;
};

}  // namespace voldfs::server
