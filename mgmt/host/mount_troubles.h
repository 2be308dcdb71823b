#pragma once

#include <vector>

#include "brick/base/status/status.h"
#include "mgmt/state/cluster_state.h"

// Evaluates what mounts have reported to the bricks: that their calls hang or fail. This needs no knowledge of the
// cause, so it also covers faults for which doctor has no check. The functions are pure.
namespace voldfs::mgmt {

// Returns one report for each mount of the volume that is in trouble, ordered by host and directory.
std::vector<status::MountReport> troubled_mounts(const dht::VolumeMap& map, const status::Bricks& bricks);

// Returns the findings of doctor for those mounts.
Json examine_mount_reports(const ClusterState& state, const status::Bricks& bricks);

}  // namespace voldfs::mgmt
