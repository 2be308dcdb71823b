#pragma once

#include "brick/store/ops/directory_remove.h"

// Copies of directories of which this brick is the backup and nothing else: no name of them is here, and nothing lies
// below them. They are not in the tree but in `.voldfs/backup`, found by parent and name (disk-format.md, "Backups"), so
// that the copy of a new directory neither needs its parent here nor touches it.
namespace voldfs::store {

bool is_mere_backup(const wire::DirRecord& record);

// Moves the copy at FROM/ENTRY, outside of the tree, to where it is found by that name. The copy of another directory,
// which had the name before, is parked.
Result<void> place_backup(Store& store, int from, const std::string& entry, const Id& parent, const std::string& name);

// Moves the copy after its directory was renamed. False: it lies in the tree, and move_directory() has to move it.
Result<bool> rename_backup(Store& store, const Directory& dir, const Id& parent, const std::string& name);

// Moves a copy that is to be more than a backup to the path that its name has; to .voldfs/parked if that is taken, or
// `name` is not known. kDirAbsent: the parent is not in the tree here.
Result<void> join_tree(Store& store, const DirectoryPtr& dir, const Id& parent, const std::string& name);

// The directory of that name, if this brick is its backup. ENOENT.
Result<wire::EntryBody> find_backup(Store& store, const Id& parent, const std::string& name);

}  // namespace voldfs::store
