#pragma once

#include "mgmt/host/brick_link.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The instances of the started volumes: of all, or of the one named. Those of `peers` alone, if it is given.
std::vector<BrickContact> contacts_of(const ClusterState& state, const std::string& volume,
                                      const std::set<Id>* peers = nullptr);
// Those of one volume; none if it is stopped. Gone bricks are always left out.
std::vector<BrickContact> contacts_of(const Volume& volume);

}  // namespace voldfs::mgmt
