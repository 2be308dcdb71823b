#pragma once

#include "brick/base/status/status.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The doctor's findings about the replica sets of all started volumes, as from examine_node(). Pure.
Json examine_sets(const ClusterState& state, const status::Bricks& bricks);

}  // namespace voldfs::mgmt
