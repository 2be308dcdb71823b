#pragma once

#include <string>

#include "tools/check/finding.h"

namespace voldfs::check {

// Compares the directories of two stopped replicas: names, types, owners, modes, mtimes, link counts, flags, extended
// attributes, keys and data. Of `.voldfs` it takes the folders that outlast sessions. Each difference is an error of
// the kind "differs" at `copy`. It goes by names and shares no code with heal, so it does not share heal's faults.
Findings compare_trees(const std::string& reference, const std::string& copy);

}  // namespace voldfs::check
