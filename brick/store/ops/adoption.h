#pragma once

#include <span>

#include "brick/store/ops/directory_make.h"
#include "brick/store/entry/names_entry.h"
#include "brick/wire/ops.h"

// Adoption of what was on bricks before voldfs (disk-format.md, rules 3 and 4): a client unites the parts of each directory,
// and makes stubs that lead to its files.
namespace voldfs::store {

// Makes what this brick has of an adopted directory (or what it is to have) its part of the whole: home, member or
// backup, as the record says (kDirUnite). A home that is no longer marked as found stays what it is. EEXIST: something
// else has the name that home is to have; kDirAbsent: the parent is not here.
Result<wire::EntryBody> unite_directory(Store& store, const wire::MaterializeBody& body, const std::string& name,
                                        std::span<const std::byte> xattrs);

// Sets a directory's epoch at home to 0 or 1, which place names alike (kDirEpoch). kDirBehind: home's record has
// changed since `ref.change`; kDirAbsent: this is not its home.
Result<wire::EntryBody> set_epoch(Store& store, const wire::DirRef& ref);

// Makes a stub, under a free name, that leads to an object from before voldfs (kStubMake). EEXIST with `met`, unless
// that is the same stub. ENOENT: this name of the file has been removed. EAGAIN, if `link` is pending: the name has
// led to the file before, and the client is to look whether that still lies there.
Result<wire::EntryBody> make_stub(Store& store, const DirectoryPtr& dir, const std::string& name,
                                  const wire::Link& link, const ChangeNote& note, wire::EntryBody& met);

// Call under the name's lock. A file from before voldfs is found by its path, also between its stub's end and its own:
// make_stub() is not to give it the name back.
void note_stub_removed(Store& store, const Directory& dir, const std::string& name, const wire::EntryBody& stub);

}  // namespace voldfs::store
