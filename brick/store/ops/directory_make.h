#pragma once

#include <span>

#include "brick/store/ops/names_create.h"
#include "brick/wire/ops.h"

namespace voldfs::store {

// mkdir at the directory's home (kMkdir). If the request is sent again, it returns what it has made before. EEXIST with
// `met`, kLeaving, kDirRemoved.
Result<wire::EntryBody> make_directory(Store& store, const DirectoryPtr& parent, const std::string& name,
                                       const wire::MkdirBody& body, const Maker& maker, const ChangeNote& note,
                                       wire::EntryBody& met);

// Makes a copy of a directory that is home elsewhere (kMaterialize): under a parent that is here, or, a backup that is
// nothing else, where backups.h says. Where its path is taken by something with a better claim it is made in
// .voldfs/parked. A copy that is here already gets the record's roles in addition to its own. The parent's times stay.
Result<wire::EntryBody> materialize(Store& store, const wire::MaterializeBody& body, const std::string& name,
                                    std::span<const std::byte> xattrs);
// Brings a copy up to a newer record and its attributes (kDirRefresh). kDirAbsent.
Result<wire::EntryBody> refresh_directory(Store& store, const wire::MaterializeBody& body, const std::string& name,
                                          std::span<const std::byte> xattrs);
// Brings a renamed directory's record up to date and moves it to its new path (kDirUpdate). kTxnUnknown, from home: it
// has been renamed again since.
Result<wire::EntryBody> update_directory(Store& store, const wire::DirUpdateBody& body, const std::string& name,
                                         const ChangeNote& note);
// The value of home's change counter for the next change. On an unclean brick it skips ahead, above what copies may
// have seen before the crash.
uint64_t next_change(const Store& store, const wire::DirRecord& home);
// Adds a brick to the directory's set (kSetGrow). kDirAbsent: this brick is neither home nor backup; kDirRemoved: the
// directory is being removed.
Result<wire::EntryBody> grow_set(Store& store, const wire::SetGrowBody& body);

// For adoption.h. make_copy(): a new copy at its path, or in .voldfs/parked if something else than its own stub lies
// there (`met`). take_over_attributes(): sets those of a directory that is here, except its times.
Result<DirectoryPtr> make_copy(Store& store, const Directory& parent, const std::string& name,
                               const wire::MaterializeBody& body, std::span<const std::byte> xattrs,
                               const wire::EntryBody& met);
Result<void> take_over_attributes(const Directory& dir, wire::Attr attr, std::span<const std::byte> xattrs);

// A directory as the wire says it: record and attributes.
Result<wire::EntryBody> describe_directory(const Directory& dir);

}  // namespace voldfs::store
