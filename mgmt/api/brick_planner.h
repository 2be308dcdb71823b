#pragma once

#include <map>
#include <vector>

#include "brick/base/status/status.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Turns HOST:/PATH of each new brick into {id, peer, path}.
Explained<Json> plan_bricks(const ClusterState& state, const Json& texts);
// The instance of the volume that HOST:/PATH names, and its brick.
Explained<BrickInstance> instance_named(const Volume& volume, const std::string& text);
Explained<const dht::BrickEntry*> brick_named(const Volume& volume, const std::string& text);
// The status of the volume's instances, by id.
status::Bricks ask_volume(const Volume& volume);
// The fields that the commands of kFormatOfGrowth have in common. `live` is from ask_volume(). It tells whether a
// running task is complete.
Json growth_command(const ClusterState& state, const Volume& volume, const Json& request, const status::Bricks& live);
// Returns the volume as the command would leave it. A dry run reports errors in the command itself before any node is
// asked. The state machine checks it again.
Explained<VolumePtr> dry_run(ClusterState trial, const Json& command);

// Prepares commands that create or weight bricks. The state machine is deterministic, so the ids, the secret and all
// facts about the nodes' disks and ports are gathered here and put into the command. It changes nothing.
//
// Any thread; it has no state of its own.
class BrickPlanner {
 public:
  using Answers = std::map<Id, Explained<Json>>;  // by peer

  explicit BrickPlanner(const Node& node) : node_(node) {}

  // Turns a user's volume-create, whose bricks are HOST:/PATH, into the command of the state machine.
  Explained<Json> plan_volume(const Json& request) const;
  // The same for volume-add-brick and volume-set-weight. They fail unless every peer knows these commands.
  Explained<Json> plan_added_bricks(const Json& request) const;
  Explained<Json> plan_weights(const Json& request) const;
  // This node's part of a plan. `request` is {force, bricks: [{path, port}], beside?: [{path, made}]}. With `beside`,
  // the bricks are added to a volume that has those on this node. Or it is {measure}, for measure_bricks(), or
  // {describe}, for describe_directories(). A brick with "witness" takes no room.
  Json validate_here(const Json& request) const;

  // Lets the nodes check a command that turns `before` into `after`. Adds what they say of its new directories to it.
  Explained<Answers> validate(const ClusterState& state, const Volume& before, const Volume& after, bool force,
                              Json& command) const;
  // Fails unless every peer knows this kCommandsFormat.
  Explained<void> check_peers_know(const ClusterState& state, uint32_t format) const;
  // Runs validate_here() on each peer that has a question.
  Answers ask_nodes(const ClusterState& state, const std::map<Id, Json>& questions) const;
  // What describe_directories() says of these instances, by id. Null where the node or the disk is missing.
  std::map<Id, Json> describe(const ClusterState& state, const Volume& volume,
                              const std::vector<BrickInstance>& instances) const;

 private:
  Explained<void> check_sets(const ClusterState& state, const Volume& after, bool force, Json& command) const;
  std::vector<uint16_t> busy_ports(const std::vector<uint16_t>& wanted) const;

  const Node& node_;
};

}  // namespace voldfs::mgmt
