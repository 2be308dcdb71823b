#pragma once

#include <string>
#include <vector>

#include "mgmt/api/brick_planner.h"

namespace voldfs::mgmt {

struct OptionPlan {
  Json command;
  std::vector<std::string> notes;  // for the user, once the command has succeeded
};

// Turns a user's volume-set or volume-reset into the oldest form of command that can carry it. Fails if a peer does not
// know that form, or if a running brick would ignore a new access rule or owner. It changes nothing. Any thread.
Explained<OptionPlan> plan_options(const ClusterState& state, const BrickPlanner& planner, const Json& request);

}  // namespace voldfs::mgmt
