#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/result.h"

// Whether the bricks that stay have room for the files of those that leave, and new replicas for those of their sets.
namespace voldfs::mgmt {

// Measures directories of this node, [{path, leaving}]. Returns {PATH: {device, total, free, used, may_compress}} with
// sizes in bytes, without those whose disks do not answer. `used` is what a leaving brick holds, with clones at their
// full size. It takes about a second at most, so for a large brick it is only a lower bound. A directory need not exist
// yet.
nlohmann::json measure_bricks(const nlohmann::json& bricks);

struct BrickRoom {
  std::string disk;  // equal for bricks on one file system
  bool leaving = false;
  uint64_t total = 0, free = 0, used = 0;
  // If it is false, only shared blocks can make `used` larger than the used part of the disk.
  bool may_compress = true;
};

// Returns how many bytes a heal would write for the brick's files and snapshots, in which it shares no blocks. The
// count stops when boottime_ms() passes `until_ms`, so it is a lower bound. It is 0 on a disk that cannot share blocks,
// or that may compress them.
uint64_t unshared_bytes_of(const std::string& brick, int64_t until_ms);

// What `measured`, the result of measure_bricks() on `host`, says of a directory.
std::optional<BrickRoom> room_in(const nlohmann::json& measured, const std::string& host, const std::string& path);

// `bricks` are the leaving ones and those that take files. Files that can stay on their file system need no room.
Explained<void> check_room_to_leave(const std::vector<BrickRoom>& bricks, unsigned min_free_percent);

struct PlannedCopy {
  std::string name;  // of the new replica
  BrickRoom from, to;
};

// Fails only if the files are sure not to fit, because no word of the user overrides it.
Explained<void> check_room_to_copy(const std::vector<PlannedCopy>& copies);

}  // namespace voldfs::mgmt
