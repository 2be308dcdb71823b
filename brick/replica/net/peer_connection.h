#pragma once

#include <memory>
#include <stop_token>
#include <string>

#include "brick/client/connection.h"
#include "brick/server/state/access_policy.h"
#include "brick/store/disk/state/identity.h"

namespace voldfs::replica {

// Opens an authenticated TCP connection from the replica `self` to another replica of its set. Links, the forwarding of
// the volume map, and path tests all start with this function. `source_address` is the local address to connect from,
// and may be empty. `cut` cancels the attempt. The errors are those of client::Connection::open().
//
// If the peer rejects the current secret, the function tries the previous one, because the replicas do not all learn of
// a new secret at the same moment. It does not do so if links require the servers' key (a second secret that clients
// never receive; see AccessPolicy::is_guarded()), because a client that knows the previous secret could then pose as
// the peer.
Result<std::unique_ptr<client::Connection>> connect_to_peer(const store::Identity& self,
                                                            const server::AccessPolicy& policy,
                                                            const std::string& source_address, const ReplicaEntry& peer,
                                                            wire::ConnectionKind kind, const std::stop_token& cut = {});

}  // namespace voldfs::replica
