#pragma once

#include <memory>

#include "brick/server/net/handshake.h"
#include "brick/server/state/server_state.h"

namespace voldfs::server {

// Finds or starts the session of a client that has been authenticated, and describes it in `welcome`. kSessionGone,
// EUSERS, and the errors of Sessions::create().
Result<std::shared_ptr<Session>> join_session(ServerState& server, const Peer& peer, const Authenticated& client,
                                              wire::WelcomeBody& welcome);

}  // namespace voldfs::server
