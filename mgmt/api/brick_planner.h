#pragma once

#include <vector>

#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Prepares commands that create bricks. The state machine is deterministic, so the ids, the secret and all facts about
// the nodes' disks and ports are gathered here and put into the command. It changes nothing.
//
// Any thread; it has no state of its own.
class BrickPlanner {
 public:
  explicit BrickPlanner(const Node& node) : node_(node) {}

  // Turns a user's volume-create, whose bricks are HOST:/PATH, into the command of the state machine.
  Explained<Json> plan_volume(const Json& request) const;
  // This node's part of a plan. `request` is {force, bricks: [{path, port}]}.
  Json validate_here(const Json& request) const;

 private:
  Explained<void> validate_everywhere(const ClusterState& state, const Volume& volume, bool force, Json& command) const;
  std::vector<uint16_t> busy_ports(const std::vector<uint16_t>& wanted) const;

  const Node& node_;
};

}  // namespace voldfs::mgmt
