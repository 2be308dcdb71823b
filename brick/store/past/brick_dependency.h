#pragma once

#include <atomic>
#include <span>

#include "brick/store/past/past.h"
#include "brick/store/tables/directories.h"

namespace voldfs::store::past {

// Returns whether the snapshot with the number `snapshot` would become unreadable without this brick. It is asked
// before a brick is removed from its volume.
//
// The snapshot needs the brick if, when the snapshot was taken, the brick stored a file, was the home of a directory
// (had its authoritative record), or was one of the bricks to which a directory's names are hashed. `epochs` lists the
// numbers of the directory layouts that hash names to this brick.
//
// A rebalance has removed all of these from the brick, and each removal left a record in the snapshot store. The
// function therefore examines only the ids that have records in the snapshot's layer or a later one.
//
// It blocks, and any thread may call it. It fails with ESTALE if the snapshot is deleted or unknown, with EIO if the
// snapshot is broken, and with ECANCELED if `stop` is set.
// REQUIRES: a rebalance has emptied the brick.
Result<bool> snapshot_needs_brick(Past& past, Directories& directories, uint32_t snapshot,
                                  std::span<const uint32_t> epochs, const std::atomic<bool>& stop);

}  // namespace voldfs::store::past
