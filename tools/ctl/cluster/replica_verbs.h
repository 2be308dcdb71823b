#pragma once

#include <string>

#include "tools/ctl/cluster/volume_change.h"

// The verbs of `voldctl volume` that talk to the replicas themselves, and so work with every voldmgmt dead.
namespace voldfs::ctl {

Explained<Report> heal_volume(const Place& place, const std::string& name, const Arguments& words);
Explained<Report> hand_over(const Place& place, const std::string& name, const Arguments& bricks);
Explained<Report> lower_min_in_sync(const Place& place, const std::string& name, const std::string& count);
Explained<Report> promote_replica(const Place& place, const std::string& name, const std::string& brick, bool force);

}  // namespace voldfs::ctl
