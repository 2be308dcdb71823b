#pragma once

#include "brick/base/id.h"
#include "brick/base/result.h"

namespace voldfs::store {

// The time since when nothing that was written to the file system of `fd` can have been lost: since its host booted, or
// since it was mounted if that was later (after an error of its disk, say). The same for all processes of that time.
// `host`: the host's boot; none: what the kernel says.
Id boot_of(int fd, Id host);

// Identifies the file system, or ZFS pool, among all that are mounted on any host. A UUID does not: clones share one.
Id mounted_file_system_id(int fd);

// Whether fsync(2) of anything on the file system makes all names and attributes durable that were there before, as a
// journal does. Only ext4 and xfs are known to.
bool syncs_all_names(int fd);
// Makes them durable before whatever is synced next.
Result<void> sync_names(int fd);

bool is_on_btrfs(int fd);
// Whether quota groups are on, or that cannot be told.
bool may_have_btrfs_quota(int fd);

// Whether the file system commits its changes in order, so that the sync of one covers all before it.
bool has_ordered_journal(int fd);

}  // namespace voldfs::store
