#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "dht/map/volume_map.h"

namespace voldfs::dht {

// Asks the servers for the map: their bricks at `port`, then their voldmgmt. Sets `met_others` if bricks have answered
// that do not know the secret, or serve another volume.
Explained<VolumeMap> ask_servers(const std::vector<std::string>& servers, const std::string& volume, uint16_t port,
                                 const std::vector<uint8_t>& secret, bool& met_others);

// Returns the part of a sentence that says how to start a stopped volume.
std::string stopped_text(const std::string& volume);

}  // namespace voldfs::dht
