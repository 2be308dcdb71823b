#pragma once

#include "dht/mirror/transfer.h"

// Applies the changes between two snapshots of the source to a mirror, at a cost that depends only on those changes
// (docs/design/mirrors.md, "A round"). `trees` is the result of changes_of_volume() for the transfer's `changes`.
namespace voldfs::dht {

// Returns false if the source has described trees that no file system could have. The other functions require true.
bool are_consistent(const ChangedTrees& trees);

// Removes, renames and links names, and creates directories and the files that have several names. It moves no data.
// After a failure, the mirror must be restored to the base.
// REQUIRES: The mirror's tree equals the base.
PathResult<void> write_changed_names(Transfer& transfer, const ChangedTrees& trees);

// Creates the remaining files, and copies the data and the attributes. It can be continued from a cursor.
// REQUIRES: write_changed_names() has succeeded.
PathResult<void> write_changed_objects(Transfer& transfer, const ChangedTrees& trees, const Cursor& start);

}  // namespace voldfs::dht
