#pragma once

#include <string>

#include "brick/base/result.h"
#include "dht/map/volume_map.h"

namespace voldfs::dht {

// Reads a map file that a user names. The error names the file, the cause, and the line where there is one.
Explained<VolumeMap> read_map_file(const std::string& path);

}  // namespace voldfs::dht
