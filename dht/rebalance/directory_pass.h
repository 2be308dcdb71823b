#pragma once

#include "dht/rebalance/task_run.h"

namespace voldfs::dht {

// Walks the directories whose home is the mover's brick once. Flips those that have an older layout, or hands over
// those that need it. What has to wait is noted in `waiting`.
enum class DirectoryWork : uint8_t { kFlip, kHandover };
struct DirectoryPass {
  uint64_t done = 0;       // flipped or handed over
  uint64_t left = 0;       // that still need the work, or cannot be read
  uint64_t unflipped = 0;  // that a pass for handovers has met
};
Result<DirectoryPass> pass_over_directories(TaskRun& run, DirectoryWork work, Progress::Waiting& waiting);

}  // namespace voldfs::dht
