#pragma once

#include <functional>
#include <memory>

#include "brick/base/disk/disk_watch.h"
#include "brick/replica/net/link.h"
#include "brick/replica/net/peer_paths.h"
#include "brick/replica/role/disk_meter.h"
#include "brick/replica/role/hand_over_budget.h"
#include "brick/replica/role/limits.h"
#include "brick/replica/role/mount_reach.h"
#include "brick/replica/role/view_plan.h"
#include "brick/replica/stream/local_copy.h"
#include "brick/replica/view/voter.h"
#include "brick/server/state/access_control.h"
#include "brick/store/disk/state/brick_directory.h"

namespace voldfs::replica {

// What the roles of a data replica share. It outlives them, and every member is for any thread.
struct Context {
  const std::shared_ptr<store::BrickDirectory> directory;
  server::AccessControl& access;
  LocalCopy& copy;
  Voter& voter;
  const DiskWatch& disk;
  DiskMeter& disk_meter;
  HandOverBudget& hand_overs;
  MountReach& reach;
  PeerPaths& paths;
  const Dialer dial;
  const Timeouts timeouts;
  const std::function<void()> review_role;     // has the replica look whether its role should end; does not wait
  std::atomic<int64_t>& unavailable_until_ms;  // it takes no stream or heal before, because its disk was slow
  const bool owed_scrub_at_start;              // by the view that this process has found
  const uint64_t first_map = directory->maps_taken();

  const Id& self() const { return directory->identity().replica; }
  // Does not wait for the disk. Other threads may find this copy erased before the disk's watch does.
  bool is_disk_ok() const { return disk.is_ok() && !copy.tree().metadata_watch().is_erased(); }
  // Whether the volume was stopped since this process began. Its set then keeps the view as it is. A replica that is
  // started by hand serves whatever its map says.
  bool is_volume_stopping() const { return !directory->is_volume_started() && directory->maps_taken() != first_map; }
};

// By the newest map.
SetGoal goal_of(const store::BrickDirectory& directory);

}  // namespace voldfs::replica
