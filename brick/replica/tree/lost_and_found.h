#pragma once

#include "brick/base/result.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Whether fsck has found the inode without a name, and has put it into lost+found, in the brick or above it.
Result<bool> is_in_lost_and_found(const Tree& tree, const InodeKey& key);

}  // namespace voldfs::replica
