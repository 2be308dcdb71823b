#pragma once

#include <sys/types.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <string>

#include "brick/base/background_thread.h"
#include "brick/base/status/status.h"
#include "fuse/daemon/report_receivers.h"
#include "fuse/ops/mount.h"

namespace voldfs::fuse {

// Tells the cluster when the mount's users suffer, whatever the cause is: a call has hung, or has failed through no
// fault of the caller. The report goes to any one brick or replica, whose status then shows it.
//
// The report must get through when the mount's other traffic does not. So it has a thread and a connection of its own,
// needs no session and no primary, and is small. A mount without trouble sends nothing.
class TroubleReporter {
 public:
  // A failover, or a change that waits for a silent mount's grants, takes less than this.
  static constexpr int64_t kStuckMs = 7'000;

  TroubleReporter(Mount& mount, const std::string& directory, dev_t device);

  // Returns the reporter's series of the mount's metrics, with `labels` as Exposition takes them. Any thread.
  std::string prometheus(const std::string& labels) const;

 private:
  void run();
  int64_t longest_wait_ms();
  bool deliver(const status::MountReport& report);

  Mount& mount_;
  const std::string directory_;
  const dev_t device_;
  std::atomic<int64_t> wait_ms_ = 0;

  // These two belong to the thread.
  std::map<uint64_t, int64_t> first_seen_ms_;  // by the kernel's number of each unanswered request
  ReportReceivers receivers_;

  BackgroundThread thread_;
};

}  // namespace voldfs::fuse
