#pragma once

#include "brick/server/state/operation.h"
#include "brick/store/entry/hole_guard.h"
#include "brick/store/tables/counted_inode.h"
#include "brick/store/tables/store.h"
#include "brick/wire/ops.h"

namespace voldfs::server {

// What quotas say to allocations and to gathered writes. Everything passes while they are off.

// EDQUOT. EOPNOTSUPP: blocks beyond the file's end would not be counted.
Result<void> admit_allocation(store::Store& store, store::CountedInode& file, const wire::FallocateBody& body);

// Encloses a write, a truncation or an allocation at `offset`, so that a hole which it makes is not counted.
store::HoleGuard guard_hole(Call& call, const store::Object& file, uint64_t offset);

// Whether the file's quotas have room for all that a mount may gather.
bool has_quota_for_gathered(store::Store& store, const Id& file);

}  // namespace voldfs::server
