#pragma once

#include <string>

#include "brick/base/result.h"
#include "dht/map/volume_map.h"

// Paths as the user gives them to the mount command.
namespace voldfs::fuse {

// Makes a path absolute, because the daemon leaves its working directory. The path need not exist. An empty path stays
// empty.
Explained<std::string> absolute_path(const std::string& path);

// A directory of the volume without ".", "..", doubled slashes and slashes at its ends. Fails if it leaves the volume.
Explained<std::string> normal_subdirectory(const std::string& path);

// The log of a mount without log-file=. Its name is that of the mount point, or the end of it if that is too long.
std::string default_log_file(const std::string& directory);

// Refuses a mount point that is the root directory or a brick, or that lies in or above a brick of the volume on this
// machine. The brick would then find the mount in place of its own files. `directory` is absolute and has no links.
Explained<void> check_hides_nothing(const std::string& directory, const dht::VolumeMap& map);

}  // namespace voldfs::fuse
