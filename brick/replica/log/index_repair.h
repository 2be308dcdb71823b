#pragma once

#include <span>

#include "brick/base/result.h"
#include "brick/replica/log/region.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// The inode index of a Tree maps each inode key (the id of an inode on all replicas) to the local inode. It is not
// synced with each change, so a power loss can lose some of its records. The key is also stored on the inode itself,
// which lets these functions restore the records. Journal calls them while it opens, and at checkpoints.
//
// repair_index() restores the lost records by listing the directories in the regions `uncertain`. These regions must
// include everything that may have changed since the file system was last synced, so that each affected inode has a
// name in one of the directories. Damaged inodes are skipped, and left to the next sweep (the background comparison of
// the replicas).
Result<void> repair_index(const Tree& tree, std::span<const Region> uncertain);

// A lost record looks the same as the record of a removed inode, so damage to the index is detected by its size. After
// each checkpoint, note_index_size() stores the value that Tree::index_size() had before the checkpoint's sync.
Result<void> note_index_size(const Tree& tree, std::pair<uint64_t, uint64_t> size);
// Repairs the whole index if it is smaller than the stored size. It does nothing if that size is missing or unreadable.
Result<void> repair_index_if_shrunk(const Tree& tree);

}  // namespace voldfs::replica
