#pragma once

#include "tools/ctl/cluster/state_source.h"

namespace voldfs::ctl {

// What `voldctl doctor` reports: {nodes, findings, advice?, unexamined?}. Without a daemon, only this node is examined.
Explained<Json> examination(const Place& place);

}  // namespace voldfs::ctl
