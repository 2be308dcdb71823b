#pragma once

#include <map>
#include <vector>

#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Prepares commands that create or weight bricks. The state machine is deterministic, so the ids, the secret and all
// facts about the nodes' disks and ports are gathered here and put into the command. It changes nothing.
//
// Any thread; it has no state of its own.
class BrickPlanner {
 public:
  explicit BrickPlanner(const Node& node) : node_(node) {}

  // Turns a user's volume-create, whose bricks are HOST:/PATH, into the command of the state machine.
  Explained<Json> plan_volume(const Json& request) const;
  // The same for volume-add-brick and volume-set-weight. They fail unless every peer knows these commands.
  Explained<Json> plan_added_bricks(const Json& request) const;
  Explained<Json> plan_weights(const Json& request) const;
  // This node's part of a plan. `request` is {force, bricks: [{path, port}], beside?: [{path, made}]}. With `beside`,
  // the bricks are added to a volume that has those on this node.
  Json validate_here(const Json& request) const;

 private:
  using Answers = std::map<Id, Explained<Json>>;  // by peer

  Explained<void> check_peers_know_growth(const ClusterState& state) const;
  Answers ask_nodes(const ClusterState& state, const std::map<Id, Json>& questions) const;
  std::vector<uint16_t> busy_ports(const std::vector<uint16_t>& wanted) const;

  const Node& node_;
};

}  // namespace voldfs::mgmt
