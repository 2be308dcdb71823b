#pragma once

#include <vector>

#include "mgmt/api/brick_planner.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Prepares the commands that add, remove or replace replicas (state/replica_commands.cc). It asks the replicas for
// what the state machine cannot know: who is up, and who has a current copy. It changes nothing.
//
// Any thread; it has no state of its own.
class ReplicaPlanner {
 public:
  ReplicaPlanner(const Node& node, const BrickPlanner& bricks) : node_(node), bricks_(bricks) {}

  // Turns a user's command, whose bricks are HOST:/PATH, into that of the state machine.
  Explained<Json> plan(const Json& request) const;

 private:
  // A command in the making.
  struct Draft {
    const ClusterState& state;
    const Volume& volume;
    const Json& request;
    status::Bricks live;  // what the volume's instances say, by id
    Json command;
  };

  Explained<void> plan_addition(Draft& draft) const;
  Explained<void> plan_of_named(Draft& draft) const;
  static Explained<void> plan_removal(Draft& draft, const std::vector<BrickInstance>& named);
  static Explained<void> plan_stop(Draft& draft, const BrickInstance& replica);
  Explained<void> plan_replacement(Draft& draft, const BrickInstance& old) const;
  Explained<void> check_room(const Draft& draft, const Volume& after) const;
  Explained<void> check_conversion(Draft& draft) const;
  Explained<void> validate(Draft& draft) const;

  const Node& node_;
  const BrickPlanner& bricks_;
};

}  // namespace voldfs::mgmt
