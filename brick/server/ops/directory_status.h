#pragma once

#include "brick/base/status/status.h"
#include "brick/server/state/access_control.h"
#include "brick/store/disk/brick_directory.h"

namespace voldfs::server {

// The fields of a brick's status that need no server: identity, process, map version, access, disk and space.
status::Brick directory_status(store::BrickDirectory& directory, AccessControl& access);

}  // namespace voldfs::server
