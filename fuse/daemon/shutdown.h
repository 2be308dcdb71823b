#pragma once

#include "fuse/ops/mount.h"
#include "fuse/daemon/mount_point.h"
#include "fuse/daemon/session.h"

namespace voldfs::fuse {

// Ends a mount from the daemon's side, even while processes use it, and wherever it is by now: in its place, moved,
// covered, detached by umount -l, or bound elsewhere. No other mount is unmounted. What processes changed through
// mappings is written first, for kSyncWaitMs at most. From then on they get ENOTCONN.
//
// Where the kernel offers no way to end the connection, this ends the process.
void shut_down(const MountPoint& point, const Mount& mount, const Session& session);

// Waits for the bricks to take them, for kUnmountWaitMs at most. Later writes go through.
void send_gathered_writes(const MountPoint& point, const Mount& mount);

}  // namespace voldfs::fuse
