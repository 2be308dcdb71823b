#pragma once

#include <memory>
#include <vector>

#include "brick/base/result.h"
#include "dht/map/volume_map.h"
#include "tools/check/finding.h"
#include "tools/check/scan.h"

namespace voldfs::check {

// The named directories, sorted by what they are to their bricks. The checks between bricks, the repair and the export
// take one directory for each brick.
struct Selection {
  using Scans = std::vector<std::unique_ptr<BrickScan>>;

  Scans bricks;    // plain bricks, and of each set the replica that would win an election
  Scans in_sync;   // the other replicas that are in sync
  Scans outdated;  // data replicas that need a heal, or that their set has dropped
  Scans witnesses;
};

// Judges replicas by the newest view among those named of their set.
Selection select_bricks(Selection::Scans scans, const dht::VolumeMap& map);

// Fails if two directories are the same plain brick, such as a brick and its backup. Either may be the current one.
Explained<void> check_distinct(const Selection& selection, const dht::VolumeMap& map);

// Moves an outdated replica to `bricks` where its set has no better one. For the export, which saves what is left.
Findings fall_back_on_outdated(Selection& selection);

// Checks each of `in_sync` by itself, and says which directories are left out.
Findings check_other_replicas(const Selection& selection);

// Compares every data replica with the one that stands for its brick. Fails if one has nothing to be compared with.
Explained<Findings> compare_sets(const Selection& selection);

// Call before `bricks` are repaired. No log names what a repair changes, so this makes the next heal of their sets
// compare everything, and makes the repaired replica the best candidate of those named. Fails without a change if a
// repair between bricks might rely on an outdated replica.
Explained<Findings> prepare_sets_for_repair(const Selection& selection);

}  // namespace voldfs::check
