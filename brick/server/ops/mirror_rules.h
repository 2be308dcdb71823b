#pragma once

#include "brick/server/state/server_state.h"
#include "brick/wire/message.h"

namespace voldfs::server {

// Returns true if the request must fail with EROFS because of a mirror (docs/design/mirrors.md, "The writer"). While
// the volume is a mirror, only its current writer and the servers' own repairs may change it. A former writer may never
// change it again, not even to finish an operation that it has begun.
bool is_refused_by_mirror(const ServerState& server, const Session& session, const wire::RequestView& request);

}  // namespace voldfs::server
