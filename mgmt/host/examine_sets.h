#pragma once

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The doctor's findings about the replica sets of all started volumes, as from examine_node(). `bricks` is from
// ask_by_id(). Pure.
Json examine_sets(const ClusterState& state, const Json& bricks);

}  // namespace voldfs::mgmt
