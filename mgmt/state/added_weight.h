#pragma once

#include <cstdint>
#include <map>

#include "dht/map/volume_map.h"

namespace voldfs::mgmt {

// The weight for a brick of `size` bytes that is added to the volume: as much per byte as its bricks have together, and
// at least 1. `sizes` has the bytes of those bricks, by id. Bricks of weight 0 or of unknown size do not count. If no
// size is known, the result is the mean weight.
uint32_t added_weight(const dht::VolumeMap& map, const std::map<Id, uint64_t>& sizes, uint64_t size);

}  // namespace voldfs::mgmt
