#pragma once

#include <map>
#include <string>

#include "dht/map/volume_map.h"
#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

struct LeftVolume {
  dht::VolumeMap map;
  std::string secret;  // 64 hexadecimal digits; empty: it is not here
  std::string servers_key{};  // likewise
};

// The volumes, by name, that this node can tell of with neither a daemon nor its state.json: from the maps in its state
// directory, from the directories of its bricks, and from bricks that run. One of these is enough; of several maps of a
// volume the newest counts.
std::map<std::string, LeftVolume> left_volumes(const Place& place);

}  // namespace voldfs::ctl
