#pragma once

#include "tools/ctl/cluster/client/volume_change.h"

// The verbs of `voldctl volume` that talk to the replicas themselves, and so work with every voldmgmt dead.
namespace voldfs::ctl {

Explained<Report> heal_volume(const Place& place, const VerbLine& line);
Explained<Report> hand_over(const Place& place, const VerbLine& line);
Explained<Report> lower_min_in_sync(const Place& place, const VerbLine& line);
Explained<Report> promote_replica(const Place& place, const VerbLine& line);

}  // namespace voldfs::ctl
