#pragma once

#include <string>

#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

// Says in a clause why this entry of a map's "bricks" needs the node of that name; empty if it does not. It assumes an
// orderly stop, in which a primary hands over. `bricks` is the status, by instance.
std::string why_node_is_needed(const Json& brick, const status::Bricks& bricks, const std::string& node);

// `volume ok-to-stop NODE`.
Explained<Report> ok_to_stop(const Place& place, const std::string& host);

}  // namespace voldfs::ctl
