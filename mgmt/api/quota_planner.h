#pragma once

#include "mgmt/api/brick_planner.h"

namespace voldfs::mgmt {

// Turns a user's volume-quota, which names a path, into the command of the state machine, which names the directory's
// id. It changes nothing. Any thread.
Explained<Json> plan_quota_change(const Node& node, const BrickPlanner& planner, const Json& request);

}  // namespace voldfs::mgmt
