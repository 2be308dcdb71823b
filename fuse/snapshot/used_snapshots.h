#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "dht/volume.h"

namespace voldfs::fuse {

// Tells the bricks again and again which snapshots the mount is using, so that the schedule spares them. It has a
// thread from the first use on. Any thread.
class UsedSnapshots {
 public:
  explicit UsedSnapshots(dht::Volume& volume) : volume_(volume) {}
  ~UsedSnapshots() { is_ending_ = true; }

  // A use is the mount of a snapshot, or an open file or directory in it. Neither call waits for a brick.
  void begin(uint32_t snapshot);
  void end(uint32_t snapshot);

 private:
  void run();
  std::vector<uint32_t> take_used();

  dht::Volume& volume_;
  std::atomic<bool> is_ending_ = false;
  Mutex<LockLevel::kLeaf> mutex_;
  std::map<uint32_t, uint64_t> uses_ GUARDED_BY(mutex_);  // by number; 0: the last use has ended since the last report
  bool has_thread_ GUARDED_BY(mutex_) = false;
  bool is_idle_ GUARDED_BY(mutex_) = true;  // the thread waits without a timeout
  BackgroundThread thread_;
};

}  // namespace voldfs::fuse
