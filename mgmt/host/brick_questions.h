#pragma once

#include "mgmt/host/brick_link.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The instances of the started volumes: of all, or of the one named. Those of `peers` alone, if it is given.
std::vector<BrickContact> contacts_of(const ClusterState& state, const std::string& volume,
                                      const std::set<Id>* peers = nullptr);
// Those of one volume; none if it is stopped. Gone bricks are always left out.
std::vector<BrickContact> contacts_of(const Volume& volume);
// What they say of themselves, by id, as ask_bricks() has it.
Json ask_by_id(const std::vector<BrickContact>& bricks, uint32_t timeout_ms, BrickDetail detail = BrickDetail::kStatus);

}  // namespace voldfs::mgmt
