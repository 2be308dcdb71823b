#pragma once

#include <sys/syscall.h>
#include <unistd.h>

namespace voldfs::replica {

// Lowers the I/O priority of the calling thread for the lifetime of this object, so that a comparison of copies
// disturbs the clients less. Create it on the stack. If the kernel refuses the change, the priority stays as it is.
//
// It uses the lowest level of the best-effort class. In the idle class, a read could starve while the comparison has
// frozen the updates, and all writers would wait for it.
class LowIoPriority {
 public:
  LowIoPriority() { ::syscall(SYS_ioprio_set, kWhoProcess, 0, kLowestBestEffort); }
  ~LowIoPriority() { ::syscall(SYS_ioprio_set, kWhoProcess, 0, before_); }
  LowIoPriority(const LowIoPriority&) = delete;
  LowIoPriority& operator=(const LowIoPriority&) = delete;

 private:
  // These values are from ioprio_set(2). They are defined here because <linux/ioprio.h> of Linux 6.1.195 is not valid
  // C++.
  static constexpr int kWhoProcess = 1;
  static constexpr int kLowestBestEffort = (2 << 13) | 7;

  const long before_ = ::syscall(SYS_ioprio_get, kWhoProcess, 0);
};

}  // namespace voldfs::replica
