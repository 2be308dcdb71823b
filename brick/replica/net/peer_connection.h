#pragma once

#include <memory>
#include <stop_token>
#include <string>

#include "brick/client/connection.h"
#include "brick/server/state/access_policy.h"
#include "brick/store/disk/state/identity.h"

namespace voldfs::replica {

// Connects over TCP to another replica of the set, with the current secret or else the previous one.
Result<std::unique_ptr<client::Connection>> connect_to_peer(const store::Identity& self,
                                                            const server::AccessPolicy& policy,
                                                            const std::string& source_address, const ReplicaEntry& peer,
                                                            wire::ConnectionKind kind, const std::stop_token& cut = {});

}  // namespace voldfs::replica
