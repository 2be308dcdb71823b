#pragma once

#include <string>

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The progress of the volumes' tasks on this node's bricks, in Prometheus' text format. `bricks` is their status, by
// id.
std::string task_metrics(const ClusterState& state, const Json& bricks);

}  // namespace voldfs::mgmt
