#pragma once

#include <span>

#include "dht/map/replica_shape.h"
#include "mgmt/state/commands.h"

namespace voldfs::mgmt {

// Orders the data replicas of each new set so that the servers with the fewest preferred primaries of other volumes
// come first. The state machine spreads primaries within one volume, and goes by this order where that is a tie. So
// older peers apply the command alike. REQUIRES: `places` make whole sets.
void order_by_primaries(const ClusterState& state, std::string_view own_volume, const dht::ReplicaShape& shape,
                        std::span<NewBrick> places);

}  // namespace voldfs::mgmt
