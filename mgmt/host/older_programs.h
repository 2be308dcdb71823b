#pragma once

#include "brick/base/status/status.h"
#include "mgmt/state/cluster_state.h"

// Finds the bricks and mounts that run an older release than this program. A package update restarts neither. Pure.
namespace voldfs::mgmt {

// Whether one of these bricks, or a mount that is connected to one, is known to be older.
bool has_older_programs(const status::Bricks& bricks);
// The doctor's findings about them, as from examine_node().
Json examine_releases(const ClusterState& state, const status::Bricks& bricks);

}  // namespace voldfs::mgmt
