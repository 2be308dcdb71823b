#pragma once

#include <cstdint>

#include "brick/server/state/operation.h"

namespace voldfs::server {

// The `offset` in the intent of a write that is no append; the true one follows the hash in `name`. An older brick
// takes that for an append that has not happened.
inline constexpr uint64_t kPositionedWrite = UINT64_MAX;

// Finds out whether a change that a kill has cut has happened, and completes it if it is half done. With kHappened,
// `reply` is what the client would have got. Call it at the brick's start, before any connection is accepted.
Outcome recover_intent(store::Store& store, uint64_t session_id, const Intent& intent, wire::ReplyBuilder& reply);

}  // namespace voldfs::server
