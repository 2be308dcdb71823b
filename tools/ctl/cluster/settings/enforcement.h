#pragma once

#include <functional>
#include <string>

#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

// Whether a running brick with the status `live` has taken a change of `volume`.
using HasChange = std::function<bool(const Json& volume, const status::Brick& live)>;

// Waits until the bricks enforce the committed change that `report` describes. Those that do not within a few seconds
// are added to it as pending, so that a rule never looks enforced when it is not. Returns the bricks' status by id.
status::Bricks await_enforcement(const Place& place, const std::string& name, const HasChange& has_change,
                                 Report& report);

}  // namespace voldfs::ctl
