#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "brick/base/result.h"

// Whether the bricks that stay have room for the files of those that leave.
namespace voldfs::mgmt {

// Measures directories of this node, [{path, leaving}]. Returns {PATH: {device, total, free, used}} in bytes, without
// those whose disks do not answer. `used` is what a leaving brick holds. It takes about a second at most, so for a
// large brick on a shared file system it is only a lower bound. A directory need not exist yet.
nlohmann::json measure_bricks(const nlohmann::json& bricks);

struct BrickRoom {
  std::string disk;  // equal for bricks on one file system
  bool leaving = false;
  uint64_t total = 0, free = 0, used = 0;
};

// `bricks` are the leaving ones and those that take files. Files that can stay on their file system need no room.
Explained<void> check_room_to_leave(const std::vector<BrickRoom>& bricks, unsigned min_free_percent);

}  // namespace voldfs::mgmt
