#pragma once

#include "brick/server/state/server_state.h"
#include "brick/store/past/past.h"

// Decides how a request interacts with snapshots: whether it must wait while a snapshot is taken, and how much disk
// space copy on write ("keeping") may use for it. See docs/design/snapshots.md.
namespace voldfs::server {

// Returns whether the request needs a SnapshotGate::Pass, because a snapshot could show its effect. The steps of a
// rebalance become visible only after its commit, which takes a pass itself.
bool may_show_in_snapshot(const wire::OpInfo& operation);

// Returns whether the request may be refused for lack of snapshot space. That is so unless it continues an operation
// that has already been promised to complete.
bool may_refuse_for_snapshot(const wire::RequestView& request, const Id& client);

// Returns the space limits for a request's KeepingScope. `may_refuse` is the result of may_refuse_for_snapshot(), and
// `is_move` is true for a step of a rebalance.
store::past::KeepingScope::Rules keeping_rules(const ServerState& server, bool may_refuse, bool is_move = false);

// Returns an upper limit for the bytes of saved chunks ("pieces") that one mount's gathered writes to this file can
// require.
uint64_t pieces_of_gathered(ServerState& server, const Id& file);
// Returns how many snapshot records a rebalance may still create on this brick, or UINT64_MAX if no snapshot needs any.
Result<uint64_t> record_budget_for_mover(const ServerState& server);

// Saves the data that the request will truncate or punch out. Call it before the request takes its locks. Returns 0, or
// the status with which to refuse the request: ENOSPC, or wire::kHeld if the time slice ended before everything was
// saved, in which case the client repeats the request.
int prepare_keeping(ServerState& server, const Session& session, const wire::RequestView& request,
                    wire::ReplyBuilder& reply);

}  // namespace voldfs::server
