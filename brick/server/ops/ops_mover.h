#pragma once

#include "brick/server/state/operation.h"
#include "brick/server/state/server_state.h"

namespace voldfs::server {

// Takes up the holds and the report that an earlier process has left. Call it before the brick listens.
Result<void> load_movers(ServerState& server);

}  // namespace voldfs::server
