#pragma once

#include <sys/syscall.h>
#include <unistd.h>

namespace voldfs::replica {

// Gives the thread the lowest best-effort priority, where the kernel allows it. The idle class could starve while
// updates are frozen.
class LowIoPriority {
 public:
  LowIoPriority() { ::syscall(SYS_ioprio_set, kWhoProcess, 0, kLowestBestEffort); }
  ~LowIoPriority() { ::syscall(SYS_ioprio_set, kWhoProcess, 0, before_); }
  LowIoPriority(const LowIoPriority&) = delete;
  LowIoPriority& operator=(const LowIoPriority&) = delete;

 private:
  // From ioprio_set(2). <linux/ioprio.h> of Linux 6.1.195 is not valid C++.
  static constexpr int kWhoProcess = 1;
  static constexpr int kLowestBestEffort = (2 << 13) | 7;

  const long before_ = ::syscall(SYS_ioprio_get, kWhoProcess, 0);
};

}  // namespace voldfs::replica
