#pragma once

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The command volume-quota: {volume, volume_id, voters, action}, and by its action:
//
//   enable, disable, recount
//   default-soft-limit            percent
//   limit-usage, limit-objects    directory, path, limit, percent?
//   remove, remove-objects        directory, path
//   forget                        directories, which have been removed
//
// `path` is only for messages. The result has the new "map_version".
Explained<Json> change_quotas(ClusterState& state, const Json& command);

// Its part of check_limits().
Explained<void> check_room_for_quotas(const ClusterState& after, const Json& command);

std::string quotas_are_off(const std::string& volume);

}  // namespace voldfs::mgmt
