#pragma once

#include "brick/store/entry/names_entry.h"
#include "brick/wire/ops.h"

namespace voldfs::store {

// The link count of DIR/NAME's inode. Call it under the object's lock: otherwise other names may come or go meanwhile.
Result<uint32_t> count_links(int dir, const std::string& name);

// Removes a name that is no directory's (kUnlink); a stub, also of a directory, if the flags say so. A file that is
// open lives on in .voldfs/open. Returns what the name led to, with the link count after the removal. EISDIR, kStub,
// kOtherId, kLeaving.
Result<wire::EntryBody> unlink_name(Store& store, const DirectoryPtr& dir, const std::string& name,
                                    const wire::UnlinkBody& body, const ChangeNote& note, wire::EntryBody& met);

// Removes DIR/NAME, a name of the file `entry`, under the locks of name and object: unlinks it, or moves a file that is
// open and loses its last name to .voldfs/open. `attr_after`: null, or gets the file's attributes after that.
Result<void> drop_name(Store& store, int dir, const std::string& name, const wire::EntryBody& entry,
                       wire::Attr* attr_after);

// Opens DIR/NAME if it is a large file that is about to lose its last name. ext4 takes seconds to free the blocks, and
// does so when this descriptor is closed: declare it before the locks, so that they are released first.
unique_fd hold_large(int dir, const std::string& name, const wire::EntryBody& entry);

// Call before DIR/NAME, which leads to `entry`, is replaced: moves a file that is open and has no other name to
// .voldfs/open. Under the same locks.
Result<void> keep_replaced(Store& store, int dir, const std::string& name, const wire::EntryBody& entry);

// Parks an entry that no name leads to, or, with kParkLedTo, an object that waits for its place (kPark). `expected`:
// its id; none: whatever it is. If a file has other links, one that no name leads to is deleted, because it would be
// counted; but not an adopted file's, whose links users have made. kOtherId, kLeaving.
Result<void> park_name(Store& store, const DirectoryPtr& dir, const std::string& name, const wire::UnlinkBody& body,
                       const ChangeNote& note, wire::EntryBody& met);

// The unlink of a file that an rmdir has parked, after its directory has gone. ENOENT: there is no such file.
Result<wire::EntryBody> unlink_parked(Store& store, const std::string& name, const wire::UnlinkBody& body);

}  // namespace voldfs::store
