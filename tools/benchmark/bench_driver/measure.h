#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tools/benchmark/bench_driver/workload.h"

namespace voldfs::bench {

using Workers = std::vector<std::unique_ptr<Worker>>;

struct Measured {
  std::string name, unit;
  double rate = 0;                     // units a second
  std::vector<uint32_t> latencies_ns;  // of every step, sorted
  double busy_cpus = 0;                // by all processes, in the mean; the kernel's threads are left out
};

// Runs a workload with a thread for each worker. Steps a second count from the first thread's start to the end of the
// last; those of a part as if no other steps had been done.
std::vector<Measured> measure(const Workload& workload, const Workers& workers, const Options& options);

}  // namespace voldfs::bench
