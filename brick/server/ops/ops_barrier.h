#pragma once

#include "brick/server/state/operation.h"

namespace voldfs::server {

// The operations of brick/wire/barriers.h.

// For a client that does not know kUnsynced: takes the refusal back, so that the request can run again.
void waive_barrier(Call& call);

// For a sync that follows a change. The change has been made, so its reply cannot be an error.
void log_late_sync(const Result<void>& synced);

}  // namespace voldfs::server
