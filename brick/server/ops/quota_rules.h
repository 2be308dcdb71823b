#pragma once

#include "brick/store/entry/object.h"
#include "brick/store/tables/counted_inode.h"
#include "brick/store/tables/store.h"
#include "brick/wire/ops.h"

namespace voldfs::server {

// What quotas forbid besides growth. Everything passes while they are off.

// EXDEV: the two directories are in different quotas. `from.brick` is asked if that directory is not here. It passes
// if nobody can tell, because the usage follows what is moved in any case.
Result<void> check_quota_border(store::Store& store, const wire::Place& from, const Id& to);
Result<void> check_quota_border(store::Store& store, const wire::LinkBody& link);

// EDQUOT. EOPNOTSUPP: blocks beyond the file's end would not be counted.
Result<void> admit_allocation(store::Store& store, store::CountedInode& file, const wire::FallocateBody& body);

// Whether the file's quotas have room for all that a mount may gather.
bool has_quota_for_gathered(store::Store& store, const Id& file);

}  // namespace voldfs::server
