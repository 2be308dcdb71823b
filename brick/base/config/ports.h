#pragma once

#include <cstdint>

// Where the parts of voldfs find each other if nothing else is said.
namespace voldfs {

inline constexpr uint16_t kRaftPort = 24106;        // between management daemons: their log
inline constexpr uint16_t kApiPort = 24107;         // of a management daemon: HTTP
inline constexpr uint16_t kMapPort = 24108;         // shared by a node's bricks: the volume's map, for new mounts
inline constexpr uint16_t kBrickPortFirst = 24200;  // and up one for each brick of a node

}  // namespace voldfs
