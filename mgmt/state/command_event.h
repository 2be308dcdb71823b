#pragma once

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// Returns the event {type, data} that an applied command causes, or null. `before` is the state that it was applied to.
Json event_of(const ClusterState& before, const Json& command, const Json& result);

// Whether the command's "bricks" are new directories: [{id, peer, path, disk?}].
bool places_bricks(const Json& command);

}  // namespace voldfs::mgmt
