#pragma once

#include <vector>

#include "mgmt/api/brick_planner.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Prepares the commands that rebalance a volume, or remove or replace its bricks (state/task_commands.cc). It asks the
// bricks and nodes for what the state machine cannot know: who is up, what is left to move, and whether it fits.
// It changes nothing.
//
// Any thread; it has no state of its own.
class TaskPlanner {
 public:
  TaskPlanner(const Node& node, const BrickPlanner& bricks) : node_(node), bricks_(bricks) {}

  // Turns a user's command, whose bricks are HOST:/PATH, into that of the state machine.
  Explained<Json> plan(const Json& request) const;

 private:
  // A command in the making.
  struct Draft {
    const ClusterState& state;
    const Volume& volume;
    const Json& request;
    status::Bricks live;  // what the volume's bricks say, by id
    Json command;
    std::vector<const dht::BrickEntry*> named;  // the bricks that are to go
  };

  Explained<void> plan_start(Draft& draft) const;
  Explained<void> plan_forced_removal(Draft& draft) const;
  Explained<void> plan_forced_replacement(Draft& draft) const;
  Explained<void> check_dead(const Draft& draft, const std::string& instead) const;
  Explained<void> check_room(const Draft& draft, const Volume& after) const;

  const Node& node_;
  const BrickPlanner& bricks_;
};

}  // namespace voldfs::mgmt
