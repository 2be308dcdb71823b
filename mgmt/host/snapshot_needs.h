#pragma once

#include <string>
#include <vector>

#include "mgmt/state/cluster_state.h"

// Movers take only the live files off a brick. What its snapshots keep stays there. Blocking; any thread.
namespace voldfs::mgmt {

// Asks the bricks for the names of the snapshots that need a leaving brick, the oldest first. A broken one needs none.
Explained<std::vector<std::string>> snapshots_on_leaving_bricks(const Volume& volume);

// The refusal to commit the removal. REQUIRES: `snapshots` is not empty
std::string removal_needs_force(const dht::VolumeMap& map, const std::vector<std::string>& snapshots);

// Fails with that refusal, or if the snapshots cannot be listed.
Explained<void> check_snapshots_allow_removal(const Volume& volume);

}  // namespace voldfs::mgmt
