#pragma once

#include <map>
#include <string>

#include "brick/base/status/status.h"
#include "mgmt/state/cluster_state.h"

// When a plain brick may become a replica, or the reverse. Its file handles and directory positions change with that,
// so it must have no mount. `live` is a brick's entry from ask_bricks(). Pure.
namespace voldfs::mgmt {

// The mounts that have a session with the brick, each as "HOST (client ID)", by client id.
std::map<Id, std::string> mounts_of(const status::Brick& live);
// Those of all bricks that serve, with commas. `bricks` has the entries by instance. A set that does not serve ends no
// session, so it would list mounts that are long gone.
std::string list_mounts(const dht::VolumeMap& map, const status::Bricks& bricks);
// Whether the brick has a mount, or a file that a former mount's program still writes by passthrough.
bool is_brick_in_use(const status::Brick& live);
// Whether the set becomes a plain brick when its leaving replicas are dropped.
bool is_becoming_plain(const dht::BrickEntry& brick);

}  // namespace voldfs::mgmt
