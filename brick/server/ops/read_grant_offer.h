#pragma once

#include "brick/server/state/server_state.h"

namespace voldfs::server {

// Adds a read grant to the reply to a successful request, if that asks for one and can have it. `since`:
// LeaseTable::now() when the request began. Call it while the request's RequestGate lives, so that a mover waits.
void offer_read_grant(ServerState& server, Session& session, const wire::RequestView& request, uint64_t since,
                      wire::ReplyBuilder& reply);

}  // namespace voldfs::server
