#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "mgmt/state/cluster_state.h"

// Movers take only the live files off a brick. What its snapshots keep stays there. Blocking; any thread.
namespace voldfs::mgmt {

// Returns the snapshots that need a leaving brick, the oldest first. It fails if the bricks cannot tell. A broken
// snapshot needs no brick. A brick of 0.4.0 counts as needed by every snapshot that was taken since it joined.
// REQUIRES: the movers have completed the removal.
Explained<std::vector<std::string>> snapshots_in_way_of_removal(const Volume& volume);
// The sentence that refuses the commit because of them.
std::string snapshots_refusal(const Volume& volume, const std::vector<std::string>& snapshots);

// The snapshots that such a sentence names, or none. This is only for replies of voldmgmt 0.4.0, which have no code.
std::vector<std::string> snapshots_in_refusal(std::string_view refusal);

}  // namespace voldfs::mgmt
