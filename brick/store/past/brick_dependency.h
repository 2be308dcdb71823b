#pragma once

#include <atomic>
#include <span>

#include "brick/store/past/past.h"
#include "brick/store/tables/directories.h"

namespace voldfs::store::past {

// Returns whether the snapshot with the number `snapshot` would become unreadable without this brick (one storage
// directory of a volume). The function is called before a brick is removed from its volume.
//
// The snapshot needs the brick if, when the snapshot was taken, the brick stored a file, was the home of a directory
// (had its authoritative metadata), or was one of the bricks to which a directory's names are hashed. A directory's
// layout says to which bricks its names are hashed, and an epoch is the number of a layout. `epochs` lists the layouts
// that include this brick.
//
// A rebalance has moved all such files and directories to other bricks, and for each one the snapshot store has saved a
// record with its old version. The function therefore examines only the ids that have records in the snapshot's layer
// (its directory of records) or a later one.
//
// The function blocks, and any thread may call it. It fails with ESTALE if the snapshot is deleted or unknown, with EIO
// if the snapshot is broken (some of its records have been lost), and with ECANCELED if `stop` is set.
// REQUIRES: a rebalance has emptied the brick.
Result<bool> snapshot_needs_brick(Past& past, Directories& directories, uint32_t snapshot,
                                  std::span<const uint32_t> epochs, const std::atomic<bool>& stop);

}  // namespace voldfs::store::past
