#pragma once

#include <string>

#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

// Reads one volume with its status, for a command that acts on the result. read_cluster() gives a brick less than a
// second, which a busy server can miss. If one is silent, this waits up to five seconds longer for its answer.
Explained<Reading> read_before_change(const Place& place, const std::string& volume);

}  // namespace voldfs::ctl
