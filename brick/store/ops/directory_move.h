#pragma once

#include "brick/store/tables/directories.h"

namespace voldfs::store {

class ChangeNote;
class Store;

// Moves a directory to the path that its name has, if its parent is here and nothing with a better claim lies there;
// otherwise it stays where it is, for paths of directories are a convenience. Times of both parents stay. False: the
// parent is not here, or lies below the directory by the paths on this brick; repeat it once the parent is at its own
// place. `note`: called before the old name goes; null if there is no rename. `txn`: the rename's; an entry that it has
// marked as leaving is the old name, and goes by the move.
Result<bool> move_directory(Store& store, const DirectoryPtr& dir, const Id& parent, const std::string& name,
                            const Id& txn, const ChangeNote* note);

// At home: whether the directory has been renamed again after `txn`, and must not follow that any more. So it is if it
// has followed `txn` already and then another transaction, or lies under another name, which leads to it and is not
// marked by `txn`.
Result<bool> has_another_name(Store& store, const Directory& dir, const Id& parent, const std::string& name,
                              const Id& txn);

// Notes at home whether the directory's name is a stub on another brick: its entry here is no name then and is not
// counted.
Result<void> note_off_hash(Directory& dir, bool off_hash);

// For when `below` lies in `above` by the paths on this brick, but not in the volume: parks one directory on the way
// that does not lie under its name. EINVAL: there is none.
Result<void> untangle(Store& store, const Directory& above, const DirectoryPtr& below);

}  // namespace voldfs::store
