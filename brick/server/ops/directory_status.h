#pragma once

#include <nlohmann/json.hpp>

#include "brick/server/state/access_control.h"
#include "brick/store/disk/brick_directory.h"

namespace voldfs::server {

// The keys of a brick's status that need no server: identity, process, map version, access, disk and space.
nlohmann::ordered_json directory_status(store::BrickDirectory& directory, AccessControl& access);

}  // namespace voldfs::server
