#pragma once

#include <memory>
#include <string>

#include "mgmt/state/cluster_state.h"
#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::dht {
class Volume;
}

namespace voldfs::ctl {

// The map and the secrets of a volume in the result of read_secrets().
Explained<mgmt::VolumePtr> volume_with_secrets(const Reading& secrets, const std::string& name);
// Both steps in one. Needs no voldmgmt.
Explained<mgmt::VolumePtr> read_volume_with_secrets(const Place& place, const std::string& name);

// Opens the volume with the servers' key, or with its secret if it has no such key. Needs no voldmgmt.
Explained<std::unique_ptr<dht::Volume>> open_as_server(const mgmt::Volume& volume);

}  // namespace voldfs::ctl
