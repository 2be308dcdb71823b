#pragma once

#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

// The doctor's findings about the last task of a volume, as from examine_node(): that it was stopped, or that it has
// completed but left files where they were. A task that is still at work has none. Pure.
Json examine_task_outcome(const dht::VolumeMap& map, const TaskNotes& notes, const status::Bricks& bricks);

}  // namespace voldfs::mgmt
