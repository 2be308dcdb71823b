#pragma once

#include "brick/store/entry/names_entry.h"
#include "brick/wire/ops.h"

namespace voldfs::store {

// rename(2) of a name to another, both of which this brick is the authority of (kRename): files, and directories that
// are home here. What the new name led to is removed as by unlink or rmdir. kStub with `met`: one of them leads to
// another brick.
//
// A directory gets another parent only if `expected` names it (kOtherId with `met`). One is replaced if its set is this
// brick alone; otherwise kOtherId with `met`. ENOENT, EEXIST, EISDIR, ENOTDIR, ENOTEMPTY, EINVAL, kOtherId, kLeaving.
//
// In the caller's scope (credentials.h): the new name's directory may need another block, which counts as the caller's.
Result<wire::RenameReply> rename_name(Store& store, const DirectoryPtr& from, const std::string& old_name,
                                      const DirectoryPtr& to, const std::string& new_name, const wire::RenameBody& body,
                                      const ChangeNote& note, wire::EntryBody& met);

// Completes a rename after rename(2), also after a crash: the record of a moved directory, the tombstone of a replaced
// one. `replaced`: none, or a directory's id.
Result<void> finish_rename(Store& store, const DirectoryPtr& to, const wire::EntryBody& moved, const Id& replaced_dir);

}  // namespace voldfs::store
