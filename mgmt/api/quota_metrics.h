#pragma once

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The voldfs_cluster_quota_ series, in Prometheus' text format. Asks the bricks of the volumes whose quotas are on.
std::string quota_metrics(const ClusterState& state);

}  // namespace voldfs::mgmt
