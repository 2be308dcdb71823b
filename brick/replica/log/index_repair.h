#pragma once

#include <span>

#include "brick/base/result.h"
#include "brick/replica/log/region.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Restores the records of the inode index that a power loss has taken. `uncertain` is all that may have changed since
// the file system was last synced, so each such inode has a name in one of those directories.
Result<void> repair_index(const Tree& tree, std::span<const Region> uncertain);

// A lost record looks like a removed inode. So a checkpoint notes Tree::index_size() from before its sync, and a start
// repairs the whole index if that has shrunk.
Result<void> note_index_size(const Tree& tree, std::pair<uint64_t, uint64_t> size);
Result<void> repair_index_if_shrunk(const Tree& tree);

}  // namespace voldfs::replica
