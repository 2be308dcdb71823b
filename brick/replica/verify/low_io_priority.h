#pragma once

#include <linux/ioprio.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace voldfs::replica {

// Gives the thread the lowest best-effort priority, where the kernel allows it. The idle class could starve while
// updates are frozen.
class LowIoPriority {
 public:
  LowIoPriority() { ::syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, (IOPRIO_CLASS_BE << IOPRIO_CLASS_SHIFT) | 7); }
  ~LowIoPriority() { ::syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, before_); }
  LowIoPriority(const LowIoPriority&) = delete;
  LowIoPriority& operator=(const LowIoPriority&) = delete;

 private:
  const long before_ = ::syscall(SYS_ioprio_get, IOPRIO_WHO_PROCESS, 0);
};

}  // namespace voldfs::replica
