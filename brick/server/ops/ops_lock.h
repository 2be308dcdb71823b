#pragma once

#include "brick/server/state/operation.h"

// Locks: kLock, kLockCancel, kLockWaits, kLockDrop (over lock_table.h).
namespace voldfs::server {

// Structure of a LockBody from a peer: kinds, types, range. EINVAL.
Result<void> check_lock(const wire::LockBody& body);

}  // namespace voldfs::server
