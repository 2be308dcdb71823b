#pragma once

#include <cstdint>
#include <string>

#include "brick/base/config/ports.h"

namespace voldfs::mgmt {

struct NodeOptions {
  std::string state_dir = "/var/lib/voldfs";
  std::string conf_dir = "/etc/voldfs";
  std::string run_dir = "/run/voldfs";
  std::string name;     // HOST in HOST:/PATH
  std::string address;  // where peers and clients reach this node; a literal
  uint16_t api_port = kApiPort;
  uint16_t raft_port = kRaftPort;
  uint16_t brick_port_first = kBrickPortFirst;
  uint16_t map_port = kMapPort;  // where bricks of this node answer with their maps; 0: nowhere
  bool all_addresses = false;    // clients are served on the host's other addresses too
  uint32_t election_ms = 1000;
  uint32_t voter_lost_ms = 600'000;  // after how long a standby replaces a silent voter
};

}  // namespace voldfs::mgmt
