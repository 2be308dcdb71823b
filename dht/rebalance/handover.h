#pragma once

#include <span>
#include <vector>

#include "dht/rebalance/task_run.h"

namespace voldfs::dht {

// Whether the directory, whose home is the mover's brick, needs another home or backup.
bool needs_handover(const TaskRun& run, const wire::DirRecord& record);

// Gives such directories the home and backup that they need, in one attempt (docs/design/rebalance.md). Returns the
// result for each, or the error that has ended the whole attempt.
//   ENOENT   it has been removed
//   EBUSY    its parent has not flipped yet, or its name is changing
//   ENOLINK  no name leads to it
Result<std::vector<Result<void>>> hand_over_directories(TaskRun& run, std::span<const NodePtr> dirs);

}  // namespace voldfs::dht
