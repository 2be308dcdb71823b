#pragma once

#include <span>
#include <vector>

#include "dht/map/volume_map.h"
#include "dht/node/location.h"

namespace voldfs::dht {

// Whether a file behind a stub moves from `source` to its name's authority in the map's task. It does if that brick's
// weight has grown relative to the source's since the last complete rebalance, which is the minimal share.
bool moves_to_authority(const VolumeMap& map, SubvolumeId source, SubvolumeId authority);

// The bricks to try for a file of `source` under this name, the best first. Empty: it stays.
std::vector<SubvolumeId> destinations(const VolumeMap& map, SubvolumeId source, const Id& dir, std::string_view name);

// The same for a file with several names. Its id places it, because its names have different authorities, and come and
// go.
std::vector<SubvolumeId> destinations_of_linked(const VolumeMap& map, SubvolumeId source, const Id& file);

}  // namespace voldfs::dht
