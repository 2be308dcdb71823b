#pragma once

#include <condition_variable>
#include <mutex>
#include <string>
#include <thread>

#include "brick/base/disk_health.h"
#include "brick/store/disk/reserve.h"

namespace voldfs::server {

// Looks at the brick's disk twice a second: it logs a change of the disk's health, and refills the reserve. It has a
// thread of its own, so that a disk that hangs does not keep sessions from expiring.
class DiskMonitor {
 public:
  // `dot` (a descriptor of `.voldfs`) and `reserve` outlive this object. `looks_first`: the first look is done on
  // return. It may have to make the whole reserve, for which a failover has no time.
  DiskMonitor(std::string brick_path, int dot, store::Reserve& reserve, bool looks_first);
  ~DiskMonitor();
  DiskMonitor(const DiskMonitor&) = delete;
  DiskMonitor& operator=(const DiskMonitor&) = delete;
  DiskMonitor(DiskMonitor&&) = delete;
  DiskMonitor& operator=(DiskMonitor&&) = delete;

 private:
  void run();
  void look();

  const std::string brick_path_;
  const int dot_;
  store::Reserve& reserve_;
  DiskHealth health_ = DiskHealth::kOk;  // the thread's

  std::mutex mutex_;
  std::condition_variable wake_;
  bool stopping_ = false;  // guarded by mutex_
  std::thread thread_;
};

}  // namespace voldfs::server
