#pragma once

#include <vector>

#include "mgmt/member/node.h"

// Lets a replica that is reset keep its port, which may be the only one that the firewall lets through
// (docs/design/management.md, "Keeping a port").
namespace voldfs::mgmt {

// The entries that do what `replacement` does to a dead replica on its own node, and give the new one `port`.
// The last has `id`. Where `state` does not allow that, it is `replacement` alone.
std::vector<Json> entries_keeping_port(const ClusterState& state, const ReplaceReplica& replacement,
                                       const std::string& id, uint16_t port);

// Commits those entries. A set gets its replica back even on another port; the result's "notes" then say so.
Json commit_keeping_port(Node& node, const ReplaceReplica& replacement, const std::string& id, uint16_t port);

}  // namespace voldfs::mgmt
