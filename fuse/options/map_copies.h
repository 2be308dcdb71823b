#pragma once

#include <optional>
#include <string>
#include <vector>

#include "dht/map/volume_map.h"

// The copies of volume maps on this machine. A copy is filed under the volume's name, and several clusters may have a
// volume of one name. So a copy counts only if it belongs to a server that the user has named.
namespace voldfs::fuse {

struct MapCopy {
  dht::VolumeMap map;
  // True: a server has the address of one of the map's bricks, or of a peer of this node. False: a server only has the
  // name of one, or is this machine. The servers are then asked first.
  bool is_certain = false;
  bool is_of_node = false;     // the volume is one of this node's cluster
  bool is_named_node = false;  // it is, and one of the servers is this machine
};

struct CopyPlaces {
  std::string cache;       // the directory where mounts keep maps
  std::string node_state;  // voldmgmt's state directory; it exists on the nodes of a cluster
};

// Returns the best copy of the volume's map that belongs to one of the servers. Blocks while names are resolved.
std::optional<MapCopy> find_map_copy(const std::string& volume, const std::vector<std::string>& servers,
                                     const CopyPlaces& places);

}  // namespace voldfs::fuse
