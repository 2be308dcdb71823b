#pragma once

#include <span>
#include <vector>

#include "dht/rebalance/task_run.h"

namespace voldfs::dht {

// Gives directories whose home is the mover's brick the newest layout, in one attempt (docs/design/rebalance.md).
// Returns the result for each, or the error that has ended the whole attempt.
//   ENOENT   it has been removed
//   EUCLEAN  a copy has a newer layout than home
//   ETXTBSY  a mount is listing it; only a directory that is given alone is waited for
//   EBUSY    its names are in transactions, or change too fast
Result<std::vector<Result<void>>> flip_directories(TaskRun& run, std::span<const NodePtr> dirs);

}  // namespace voldfs::dht
