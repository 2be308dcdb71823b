#pragma once

#include <string>

#include "tools/csi/node/mounts.h"

namespace voldfs::csi {

// For a subPath, kubelet binds a part of POD/volumes/kubernetes.io~csi/VOLUME/mount on
// POD/volume-subpaths/VOLUME/CONTAINER/N, and never renews a bind that is dead or stale. This renews those that belong
// to the target. Does nothing for a target of another form.
//
// Unmounting them would not do: a container that kubelet is just starting would get the bare directory. So the live
// binds are made in a new folder, which takes the place of CONTAINER in one rename.
Result<void> renew_subpaths(const Staging& staging, const ClaimId& id, const std::string& target, unsigned long flags,
                            const Deadline& deadline);

}  // namespace voldfs::csi
