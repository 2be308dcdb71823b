#pragma once

#include <string>

#include "dht/mirror/transfer.h"

namespace voldfs::dht {

// Makes the mirror's whole tree equal to the goal, directory by directory in the order of the names
// (docs/design/mirrors.md, "The walk"). It makes no assumption about the live tree, unless the transfer has `changes`.
// In that case `own_base` is the mirror's own snapshot of the base, and files that have not changed are skipped.
//
// The key of a cursor is a path. `table_name` names the temporary directory of the LinkTable, and must be the same when
// a walk is continued.
PathResult<void> walk_tree(Transfer& transfer, const Cursor& start, const std::string& table_name,
                           const SnapshotReader* own_base);

// Removes the names that the goal does not have from the whole tree, except the LinkTable. It changes nothing else, and
// stores no cursor, so a walk can be continued afterwards.
PathResult<void> remove_extra_names(Transfer::Options options, const std::string& table_name);

}  // namespace voldfs::dht
