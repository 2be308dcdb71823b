#pragma once

#include <cstdint>

#include "brick/base/result.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/entry/object.h"

namespace voldfs::store {

// Completes a successful fallocate(2) on XFS whose range was too long to be unshared in the same call. It replaces the
// shared blocks of the range with copies, on every replica. That takes as long as copying the data, so the caller must
// not hold a lock that other files need. A replica set fails with ENOSPC when its free space reaches min-free.
Result<void> unshare_long_range(const Store& store, const Object& file, uint32_t mode, uint64_t offset, uint64_t length,
                                const Credentials& caller);

}  // namespace voldfs::store
