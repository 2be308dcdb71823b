#include "brick/store/entry/unshare.h"

#include <fcntl.h>

#include <algorithm>

#include "brick/base/disk/shared_blocks.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/entry/object_io.h"
#include "brick/store/tables/store.h"

namespace voldfs::store {

// A healed replica has no clones, so the others may share blocks that this one does not. Where files are cloned, all
// data is therefore covered. Each step waits for all replicas, so that none of them builds up a queue of long copies.
Result<void> unshare_long_range(const Store& store, const Object& file, uint32_t mode, uint64_t offset, uint64_t length,
                                const Credentials& caller) {
  if (length <= kUnshareBytesMax || !can_unshare(file.fd(), static_cast<int>(mode))) return {};
  const CallerScope scope(caller);
  const bool is_replicated = disk().is_replicated(),
             covers_all_data = is_replicated && store.directory().clones_copies();
  for (const uint64_t end = offset + length;;) {
    const auto begin = covers_all_data ? next_data(file.fd(), offset) : next_shared(file.fd(), offset, end);
    if (!begin) return fail(begin.error());
    if (*begin >= end) return {};
    const uint64_t size = std::min(end - *begin, kUnshareBytesMax);
    if (is_replicated && !store.has_room_for_data(size)) return fail(ENOSPC);
    if (disk().fallocate(file.fd(), FALLOC_FL_KEEP_SIZE, static_cast<off_t>(*begin), static_cast<off_t>(size)) < 0)
      return fail_errno();
    if (auto synced = is_replicated ? sync_object(file, true) : Result<void>(); !synced) return synced;
    offset = *begin + size;
  }
}

}  // namespace voldfs::store
