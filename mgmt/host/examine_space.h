#pragma once

#include <sys/statvfs.h>

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The doctor's findings about the free space and inodes of a brick's file system, as from examine_node(). A brick that
// refuses new files or writes gets an error, and one that is close to that a warning. Pure.
Json examine_space(const dht::VolumeMap& map, const BrickInstance& brick, const struct statvfs& disk);

// Returns a warning if the files of a replica, without their shared blocks, would not fit on a disk of the same size.
// It walks the brick until boottime_ms() passes `until_ms`, but only on a volume that may have clones.
Json examine_shared_blocks(const dht::VolumeMap& map, const BrickInstance& brick, const struct statvfs& disk,
                           int64_t until_ms);

}  // namespace voldfs::mgmt
