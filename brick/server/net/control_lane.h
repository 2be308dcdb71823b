#pragma once

#include <memory>

#include "brick/server/state/server_state.h"
#include "brick/wire/tls_session.h"

namespace voldfs::server {

// Serves a session's control connection until it is closed, another one takes its place, or the session ends: answers
// heartbeats, sends notifications, takes acknowledgements. In the lane's thread, with plain system calls: it carries a
// few messages a second, and must wait for the socket and for other threads' notifications at once. `token`: of
// Notifications::attach(). `tls` is null in the clear.
void serve_control(ServerState& server, const std::shared_ptr<Session>& session, int socket, wire::TlsSession* tls,
                   uint64_t token);

}  // namespace voldfs::server
