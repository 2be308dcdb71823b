#pragma once

#include "brick/base/result.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Returns whether fsck has found the inode without a name and has put it into a `lost+found` directory, either in the
// brick's root or in a directory above it on the same file system. Returns false if the inode does not exist.
//
// The primary asks this when a secondary refuses an update because the inode occupies a name that the update needs. If
// the answer is true, the primary's own disk has lost the inode's name, so the secondary is right.
Result<bool> is_in_lost_and_found(const Tree& tree, const InodeKey& key);

}  // namespace voldfs::replica
