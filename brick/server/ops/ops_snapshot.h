#pragma once

#include <string>

#include "brick/base/config/snapshot_list.h"
#include "brick/server/state/operation.h"
#include "brick/wire/snapshot.h"

// The operations of wire/snapshot.h.
namespace voldfs::server {

Result<void> op_snapshot_read(Call& call);
// REQUIRES: the lane has checked that a server sends it.
Result<void> op_snapshot_control(Call& call);
// Runs a step of op_snapshot_control that serves a restore. EINVAL: the step is unknown.
Result<void> run_restore_step(Call& call, const wire::SnapshotControlBody& body);
// These apply the steps kFollow and kSetMirror to the brick's list.
Result<void> note_follower(Call& call, SnapshotList& list);
Result<void> set_mirror_note(Call& call, SnapshotList& list);
// Runs the step kSyncFiles.
Result<void> sync_for_mirror(Call& call);
// Ends the sessions of a mirror's former writers, so that their open files cannot block a restore.
void end_former_writers(ServerState& server);

// Fails with `code`, and puts the sentence for the operator into the reply.
Result<void> refuse_step(Call& call, int code, const std::string& sentence);
// Puts the brick's list into the reply.
void tell_snapshot_list(Call& call);

}  // namespace voldfs::server
