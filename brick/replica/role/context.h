#pragma once

#include <functional>
#include <memory>

#include "brick/base/disk/disk_watch.h"
#include "brick/replica/net/link.h"
#include "brick/replica/role/hand_over_budget.h"
#include "brick/replica/role/limits.h"
#include "brick/replica/role/view_plan.h"
#include "brick/replica/stream/local_copy.h"
#include "brick/replica/view/voter.h"
#include "brick/server/state/access_control.h"
#include "brick/store/disk/brick_directory.h"

namespace voldfs::replica {

// What the roles of a data replica share. It outlives them, and every member is for any thread.
struct Context {
  const std::shared_ptr<store::BrickDirectory> directory;
  server::AccessControl& access;
  LocalCopy& copy;
  Voter& voter;
  const DiskWatch& disk;
  HandOverBudget& hand_overs;
  const Dialer dial;
  const Patience patience;
  const std::function<void()> review_role;  // has the replica look whether its role should end; does not wait

  const Id& self() const { return directory->identity().replica; }
};

// By the newest map.
SetGoal goal_of(const store::BrickDirectory& directory);

}  // namespace voldfs::replica
