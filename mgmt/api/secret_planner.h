#pragma once

#include "mgmt/api/brick_planner.h"

namespace voldfs::mgmt {

// Turns a user's volume-rotate-secret or volume-rotate-secret-finish into the command of the state machine, which
// carries the new secret and the time. It changes nothing. Any thread.
Explained<Json> plan_secret_rotation(const Node& node, const BrickPlanner& planner, const Json& request);

}  // namespace voldfs::mgmt
