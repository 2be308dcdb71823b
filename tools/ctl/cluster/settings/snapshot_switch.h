#pragma once

#include <string>

#include "tools/ctl/cluster/client/volume_secrets.h"

namespace voldfs::ctl {

// Returns the volume for open_as_server(). If its snapshots are still off, this turns them on for good, and waits
// for the bricks. Only that needs voldmgmt. It asks the user first if it locks older programs out.
Explained<mgmt::VolumePtr> enable_snapshots(const Place& place, const std::string& name);

}  // namespace voldfs::ctl
