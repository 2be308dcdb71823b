#pragma once

#include <cstdint>

// Where the parts of voldfs find each other if nothing else is said.
namespace voldfs {

inline constexpr uint16_t kRaftPort = 24106;        // between management daemons: their log
inline constexpr uint16_t kApiPort = 24107;         // of a management daemon: HTTP
inline constexpr uint16_t kMapPort = 24108;         // shared by a node's bricks: the volume's map, for new mounts
inline constexpr uint16_t kBrickPortFirst = 24200;  // and up one for each brick of a node

// Where a management daemon serves the maps of all volumes. 0: nowhere.
constexpr uint16_t daemon_map_port(uint16_t map_port) {
  return map_port == 0 ? 0 : static_cast<uint16_t>(map_port + 1);
}

}  // namespace voldfs
