#pragma once

#include <map>
#include <set>
#include <span>

#include "dht/rebalance/task_run.h"

// What flips and handovers share: each changes the record on all copies of a directory.
namespace voldfs::dht {

std::set<SubvolumeId> all_bricks(const TaskRun& run);

// The holds of these directories on every brick, because any brick may have granted that a name is missing.
Coordinator::Keys directory_keys(const TaskRun& run, std::span<const NodePtr> dirs);

struct DirectoryCopies {
  wire::DirRecord record{};      // home's
  std::set<SubvolumeId> bricks;  // home, the members and the backup
  bool has_made_any = false;
};

// Returns the copies of held directories, in their order, and makes those that are missing. A client that is still on
// its way to make one would give it the old record. ENOENT: this brick is not its home, or it is being removed.
Result<std::vector<Result<DirectoryCopies>>> complete_copies(TaskRun& run, std::span<const NodePtr> dirs);

}  // namespace voldfs::dht
