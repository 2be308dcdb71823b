#pragma once

#include "tools/check/roster.h"
#include "tools/check/scan.h"

// The lists and layers in `.voldfs/past` (disk-format.md, "Snapshots"), and what a repair means for them.
namespace voldfs::check {

// Checks one brick's list, and the layers that an intact snapshot needs.
Findings check_snapshots(const BrickScan& scan);
// Compares the bricks' lists.
Findings check_snapshot_lists(const BricksByOrdinal& bricks);

// Whether a brick may have a snapshot that is neither deleted nor broken.
bool has_sound_snapshots(const BricksByOrdinal& bricks);

// A repair writes no snapshot records, because they would preserve the damage, and cannot express that an inode gets
// another id. This function returns the number up to which the snapshots must therefore be marked as broken before the
// finding is repaired, or 0 if no snapshot is affected.
inline constexpr uint32_t kAllSnapshots = UINT32_MAX;
uint32_t snapshots_broken_by_repair(const Finding& finding);

// Durably marks the snapshots up to `through` as broken, in the list of each brick that has one. Returns the failures.
Findings break_snapshots(const BricksByOrdinal& bricks, uint32_t through);

}  // namespace voldfs::check
