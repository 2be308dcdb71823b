#pragma once

#include <cstdint>
#include <string>

#include "brick/base/disk/file_system_trials.h"
#include "brick/base/id.h"

namespace voldfs::store {

struct StoreOptions {
  std::string path;      // of the brick's directory
  bool init = false;     // make it a brick if it is none
  std::string map_file;  // for init, and to learn of a newer map
  Id brick;              // for init: which of the map's bricks this is; none: found by path in the map
  bool is_lost = false;  // for init: the brick has served before, on a disk that is lost
  // New files are refused (ENOSPC) below this much free space or inodes; the map's brick.min-free wins.
  uint32_t min_free_percent = kDefaultMinFreePercent;
  uint32_t grace_ms = 20'000;        // after a start, how long clients may reclaim
  uint64_t opens_max = 0;            // files open at a time, of all clients; 0: what the process's limit has room for
  Id boot;                           // of the host; none: what the kernel says. Tests reboot hosts by it
  Id replica{};                      // for init: which of the map's replicas this is; none: found by path in the map
  bool heeds_write_protect = false;  // The directory is protected while it is open, if the volume's option says so.
};

}  // namespace voldfs::store
