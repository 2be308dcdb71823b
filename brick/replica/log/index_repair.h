#pragma once

#include <span>

#include "brick/base/result.h"
#include "brick/replica/log/region.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Restores the records of the inode index that a power loss has taken. `uncertain` is all that may have changed since
// the file system was last synced, so each such inode has a name in one of those directories.
Result<void> repair_index(const Tree& tree, std::span<const Region> uncertain);

}  // namespace voldfs::replica
