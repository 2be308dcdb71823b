#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/result.h"

namespace voldfs::mgmt {

// HOST:/PATH as it stands on a command line.
struct BrickSpec {
  std::string host, path;  // the path is absolute, without "." and "..", double slashes or a slash at the end
};
Explained<BrickSpec> parse_brick(std::string_view text);

// Whether `text` is HOST:/PATH of the brick. HOST is the name of its node in any letter case, or its address.
bool names_brick(std::string_view text, const std::string& node, const std::string& address, const std::string& path);

// Refuses control characters: the path becomes a line of the brick's flag file. Stored paths are not checked.
Explained<void> check_new_brick_path(const std::string& path);

// Why these directories of this node may not become the bricks of a new volume, a sentence for each that may not.
// Tries out each file system, and leaves nothing behind. `force` allows the root file system, a mount point itself,
// several on one file system, and LXC. `beside`: the bricks that the volume has on this node already.
std::vector<std::string> check_brick_paths(const std::vector<std::string>& paths, bool force,
                                           const std::vector<std::string>& beside = {});

// The bytes of the file system that each of these directories is on, shared among those that are on it. By path.
std::map<std::string, uint64_t> brick_sizes(const std::vector<std::string>& paths);

// The weights of a new volume's bricks in these directories of this node, by path: the GiB of the file system that each
// is on, shared among those that are on it.
std::map<std::string, uint32_t> brick_weights(const std::vector<std::string>& paths);

// The directory on which the file system is mounted that has the path, or would have it.
std::string mount_point_of(const std::string& path);

}  // namespace voldfs::mgmt
