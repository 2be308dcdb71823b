#pragma once

#include <string>

#include "tools/ctl/cluster/instances.h"

// What `volume heal NAME info` shows. Pure.
namespace voldfs::ctl {

// One entry for each replica set of the map; voldctl(8) lists the fields. `bricks` is the status, by instance.
Json heal_report(const Json& map, const Json& bricks);

std::string heal_info_text(const Json& sets);
std::string heal_summary_text(const Json& sets);

}  // namespace voldfs::ctl
