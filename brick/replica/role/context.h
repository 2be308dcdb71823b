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

// The components of a data replica that its two roles, Primary and Secondary, both use. The Replica creates one Context
// when it starts, and the Context outlives both roles. State that must survive a change of the primary belongs here,
// whereas state for a single term (the period of one primary) belongs in Term. Every member may be used on any thread.
struct Context {
  const std::shared_ptr<store::BrickDirectory> directory;
  server::AccessControl& access;
  LocalCopy& copy;        // This replica's files, journal and quarantine.
  Voter& voter;           // Takes part in elections, and knows the newest view of the set.
  const DiskWatch& disk;  // Checks in the background whether the disk has failed or hangs.
  DiskMeter& disk_meter;
  HandOverBudget& hand_overs;
  MountReach& reach;
  PeerPaths& paths;   // Tests whether the network paths to the other replicas drop large frames.
  const Dialer dial;  // Opens an authenticated link to another replica of the set.
  const Timeouts timeouts;
  // Wakes the thread of the RoleSwitch, which then checks whether the current role should end. It does not block.
  const std::function<void()> review_role;
  // Until this time of boottime_ms(), the replica refuses the links of a primary. It is set when the replica resigns
  // because of its slow disk or broken network port, so that the next primary does not wait for it.
  std::atomic<int64_t>& unavailable_until_ms;
  // Whether the view that was stored when this process started still required a scrub, which restores the names that a
  // power loss has destroyed. It is also true if no view could be read.
  const bool owed_scrub_at_start;
  // How many volume maps the directory had accepted when this Context was created.
  const uint64_t first_map = directory->maps_taken();

  // Returns this replica's voter id, which identifies it in views and elections.
  const Id& self() const { return directory->identity().replica; }
  // Returns whether the disk works and the replica's own metadata files still exist. It does not access the disk. The
  // metadata is checked separately, because another thread may notice its loss before the DiskWatch does.
  bool is_disk_ok() const { return disk.is_ok() && !copy.tree().metadata_watch().is_erased(); }
  // Returns whether the volume has been stopped since this process started. The set then leaves its view unchanged
  // while the replicas exit. The map that the process started with does not count, so a replica that is started
  // manually serves even if that map says that the volume is stopped.
  bool is_volume_stopping() const { return !directory->is_volume_started() && directory->maps_taken() != first_map; }
};

// Returns the configuration of the replica set according to the directory's newest volume map.
SetGoal goal_of(const store::BrickDirectory& directory);

}  // namespace voldfs::replica
