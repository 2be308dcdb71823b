#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tools/check/scan.h"

namespace voldfs::check {

// Copies the plain files of the bricks into one new tree: no stubs, no `.voldfs`, no attributes of voldfs. Owners,
// modes, times, users' attributes, holes and hard links are kept. Where several bricks have the same path,
// a directory gets it, else what the mount shows, else the lowest ordinal's; the others are copied as NAME.~1~ and so
// on, and the findings tell. What was parked and has no name is in "voldfs-parked". A file that a mover holds
// is copied once. Retired directories (roster.h) are left out, unless no other is named. `target`: an empty or new
// directory.
Explained<Findings> export_files(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map,
                                 const std::string& target);

}  // namespace voldfs::check
