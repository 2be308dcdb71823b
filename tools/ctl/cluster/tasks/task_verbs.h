#pragma once

#include <string>

#include "tools/ctl/cluster/client/volume_change.h"

// voldctl volume rebalance, remove-brick and replace-brick.
namespace voldfs::ctl {

Explained<Report> rebalance(const Place& place, const VerbLine& line);
Explained<Report> remove_bricks(const Place& place, const VerbLine& line);
Explained<Report> replace_brick(const Place& place, const VerbLine& line);

// What the first task of a volume does to older programs, with the mounts that it would lock out. Empty: the volume
// has had a task, or has replicas. `volume` is from Reading::state, and `bricks` from Reading::status.
std::string lockout_warning(const Json& volume, const status::Bricks& bricks);

}  // namespace voldfs::ctl
