#pragma once

#include <string_view>

namespace voldfs::dht {

// Whether the map's volume still has the bricks and the one layout that it was created with, and has never had a task.
// Unlike VolumeMap::parse(), this does not start OpenSSL, which would add 2 MiB to an idle brick.
bool has_only_first_bricks(std::string_view map_json);

}  // namespace voldfs::dht
