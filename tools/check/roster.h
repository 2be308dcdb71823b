#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "dht/map/volume_map.h"
#include "tools/check/finding.h"
#include "tools/check/scan.h"

// Which of the named directories are bricks of the volume today.
namespace voldfs::check {

using BricksByOrdinal = std::map<uint16_t, const BrickScan*>;

// Whether the volume has gone on without this directory: its brick is gone, or an empty disk has taken its place. Such
// a directory is neither checked nor repaired, and nothing is concluded from it.
bool is_retired(const BrickScan& scan, const dht::VolumeMap& map);
bool is_gone_brick(const dht::VolumeMap& map, uint16_t ordinal);

// The scans that are not retired.
BricksByOrdinal bricks_in_service(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map);
// Whether only gone bricks are missing.
bool are_all_named(const BricksByOrdinal& bricks, const dht::VolumeMap& map);

// One finding for each retired directory.
Findings report_retired(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map);

}  // namespace voldfs::check
