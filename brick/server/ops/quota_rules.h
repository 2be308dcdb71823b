#pragma once

#include "brick/server/state/operation.h"
#include "brick/store/entry/hole_guard.h"
#include "brick/store/tables/counted_inode.h"
#include "brick/store/tables/store.h"
#include "brick/wire/ops.h"

namespace voldfs::server {

// Quota checks for allocations and for gathered (buffered) writes. They allow everything while quotas are disabled.

// Reserves quota for an fallocate(2) request. Fails with EDQUOT if a limit does not allow it. Under a limit on bytes,
// an allocation beyond the end of the file with FALLOC_FL_KEEP_SIZE fails with EOPNOTSUPP, because those blocks would
// not be counted.
Result<void> admit_allocation(store::Store& store, store::CountedInode& file, const wire::FallocateBody& body);

// Returns a guard to hold during a write, truncation or allocation at `offset`, so that a hole that the change creates
// is not counted as data.
store::HoleGuard guard_hole(Call& call, const store::Object& file, uint64_t offset);

// Returns true if the file's quotas have enough space left for the largest amount of data that a mount may gather.
bool has_quota_for_gathered(store::Store& store, const Id& file);

}  // namespace voldfs::server
