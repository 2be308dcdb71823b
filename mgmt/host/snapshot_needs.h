#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "mgmt/state/cluster_state.h"

// Movers take only the live files off a brick. What its snapshots keep stays there. Blocking; any thread.
namespace voldfs::mgmt {

// Refuses the commit of a removal while snapshots need a leaving brick, or if the bricks cannot tell. A broken snapshot
// needs none. A brick of 0.4.0 counts as needed by every snapshot that was taken since it joined.
// REQUIRES: the movers have completed the removal.
Explained<void> check_snapshots_allow_removal(const Volume& volume);

// The snapshots that such a refusal names, the oldest first. None: `refusal` has another reason.
std::vector<std::string> snapshots_in_refusal(std::string_view refusal);

}  // namespace voldfs::mgmt
