#pragma once

#include <cstdint>

#include "brick/server/state/operation.h"

namespace voldfs::server {

// Finds out whether a change that a kill has cut has happened, and completes it if it is half done. With kHappened,
// `reply` is what the client would have got. Call it at the brick's start, before any connection is accepted.
Outcome recover_intent(store::Store& store, uint64_t session_id, const Intent& intent, wire::ReplyBuilder& reply);

}  // namespace voldfs::server
