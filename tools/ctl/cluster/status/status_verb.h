#pragma once

#include "tools/ctl/cluster/status/summary.h"

namespace voldfs::ctl {

// `voldctl status`. Needs no voldmgmt.
Explained<Report> show_cluster_status(const Place& place);
std::string cluster_status_text(const ClusterSummary& cluster);

}  // namespace voldfs::ctl
