#pragma once

#include "brick/server/state/server_state.h"
#include "brick/store/past/past.h"

// Where requests meet snapshots (docs/design/snapshots.md).
namespace voldfs::server {

// Whether the request needs a SnapshotGate::Pass. A mover's steps show only after its commit, which takes its own.
bool may_show_in_snapshot(const wire::OpInfo& operation);

// Whether nothing has been promised that the request's failure would break.
bool may_refuse_for_snapshot(const wire::RequestView& request, const Id& client);
store::past::KeepingScope::Rules keeping_rules(const ServerState& server, bool may_refuse, bool is_move = false);

// The most bytes of pieces that one mount's gathered writes to this file can need.
uint64_t pieces_of_gathered(ServerState& server, const Id& file);
// How many records the steps of movers may still make here. UINT64_MAX: no snapshot needs any.
Result<uint64_t> room_for_mover(const ServerState& server);

// Call before the request takes its locks. Keeps what it will cut off or punch. Returns 0, or the status to refuse it
// with: ENOSPC, or kHeld if more is left after a slice of time.
int prepare_keeping(ServerState& server, const Session& session, const wire::RequestView& request,
                    wire::ReplyBuilder& reply);

}  // namespace voldfs::server
