#pragma once

#include "brick/store/entry/names_entry.h"
#include "brick/wire/ops.h"

namespace voldfs::store {

// rmdir, whole or in phases (kRmdir; wire::RemovePhase). A directory is empty here if nothing but skeletons and mere
// copies of directories lies in it: these are removed or parked (disk-format.md rule 8).
//
//   kWhole   home: removes it if the set is home alone. Otherwise as kBegin, which met.dir.state says.
//   kBegin   home: from now on nothing is added. Takes over from another transaction that began and did not end.
//   kMember  the set and the backup: removes the copy, and leaves a tombstone. met.attr and met.dir are its last.
//   kCommit  home: removes it. kTxnDecided: another transaction has taken over.
//   kCancel  home: it lives on. Elsewhere: removes the tombstone; a copy is made anew when needed.
//
// All can be repeated.
Result<void> remove_directory(Store& store, const DirectoryPtr& parent, const std::string& name,
                              const wire::RmdirBody& body, const ChangeNote& note, wire::EntryBody& met);

// Removes a copy of a directory, and leaves a tombstone (kMember). ENOTEMPTY; EINVAL: this brick is its home.
Result<void> remove_copy(Store& store, const DirectoryPtr& target);

// At home: the directory's time of modification is the latest of its copies', and stays so when this one has gone.
Result<void> keep_time_of_copy(Store& store, const Id& id, const wire::DirAfter& copy);

// Removes skeletons from a directory and parks mere copies. ENOTEMPTY: there is something else. entries() is
// held exclusively.
Result<void> clear_copies(Store& store, const Directory& dir);

// Removes a directory that is here only as a way to something below it, if it is empty. True: it is gone.
Result<bool> drop_empty_skeleton(Store& store, const DirectoryPtr& dir);

// Whether nothing at all lies in it. ENOTEMPTY.
Result<void> check_empty(const Directory& dir);

// Where a directory lies, by its descriptor.
struct PhysicalPlace {
  unique_fd parent;
  std::string name;
};
Result<PhysicalPlace> find_place(const Store& store, const Directory& dir);
bool is_parked(const Store& store, const PhysicalPlace& place);
// The id of the directory above the place. None: the place is in .voldfs.
Result<Id> parent_id_of(const PhysicalPlace& place);
// That directory itself. Null: the place is in .voldfs, or the brick no longer knows the directory.
Result<DirectoryPtr> parent_of(Store& store, const PhysicalPlace& place);
Result<bool> is_in_tree(const PhysicalPlace& place);  // and not in .voldfs

// Whether no other brick has names in the directory. False on an unclean brick: its set may have lost the latest
// member.
bool is_alone(const Store& store, const wire::DirRecord& record);

}  // namespace voldfs::store
