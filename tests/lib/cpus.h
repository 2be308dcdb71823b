#pragma once

#include <sched.h>

namespace voldfs::test {

// Keeps the calling thread, and those that it starts, to that CPU. False: it may not run there.
[[nodiscard]] inline bool keep_to_cpu(int cpu) {
  cpu_set_t one;
  CPU_ZERO(&one);
  CPU_SET(cpu, &one);
  return ::sched_setaffinity(0, sizeof one, &one) == 0;
}

}  // namespace voldfs::test
