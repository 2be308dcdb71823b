#pragma once

#include <memory>
#include <vector>

#include "tools/check/placement.h"
#include "tools/check/scan.h"

namespace voldfs::check {

// Checks what several bricks must agree on: where a name's authority is, what its stub leads to, which copies belong to
// a directory, the sets, the counts of subdirectories, ids that are unique in the volume. What concerns a brick that is
// not among `scans` is left out, and so is what a mover holds. A retired directory (roster.h) is only reported.
Findings check_volume(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map);

// check_brick() of each brick that is not retired, then check_volume().
Findings check_all(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map);

// The names of a directory that lead to directories and whose authority is this brick: what its record's
// `subdirectories` should be.
uint32_t count_subdirectories(const BrickScan& scan, const ScannedDirectory& directory, const Placement& placement);

}  // namespace voldfs::check
