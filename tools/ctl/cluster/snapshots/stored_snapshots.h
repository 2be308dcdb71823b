#pragma once

#include <string>

#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

// A sentence that says what becomes of a volume's snapshots if it is deleted. Empty: it has none. The bricks of a
// stopped volume do not answer, so the names come from the disks of those on this node. `map`: the volume's.
std::string snapshots_of_deleted_volume(const Place& place, const Json& map);

}  // namespace voldfs::ctl
