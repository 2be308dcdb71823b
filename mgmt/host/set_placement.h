#pragma once

#include <string>
#include <vector>

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

struct PlacedReplica {
  BrickInstance instance;
  bool is_new = false;
  Json directory;  // from describe_directories(); null if its node or disk does not answer
};

// Checks whether the new replicas of one set fit the others. `force` allows two of them on one host or disk; the
// result then says so, and is empty otherwise. Pure.
Explained<std::string> check_set_placement(const std::vector<PlacedReplica>& set, bool force);

}  // namespace voldfs::mgmt
