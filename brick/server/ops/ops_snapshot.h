#pragma once

#include "brick/server/state/operation.h"

// The operations of wire/snapshot.h.
namespace voldfs::server {

Result<void> op_snapshot_read(Call& call);
// REQUIRES: the lane has checked that a server sends it.
Result<void> op_snapshot_control(Call& call);

// Puts the brick's list into the reply.
void tell_snapshot_list(Call& call);

}  // namespace voldfs::server
