#pragma once

#include <string>

#include "tools/ctl/cluster/client/volume_secrets.h"

namespace voldfs::ctl {

// Returns the volume for open_as_server(). If snapshots are not enabled yet, this enables them permanently, which
// requires voldmgmt, and waits until the bricks have the change. On a terminal, it first asks for confirmation if a
// brick or a mount runs an older release.
Explained<mgmt::VolumePtr> enable_snapshots(const Place& place, const std::string& name);

}  // namespace voldfs::ctl
