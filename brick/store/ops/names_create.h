#pragma once

#include "brick/store/disk/calls/credentials.h"
#include "brick/store/entry/names_entry.h"
#include "brick/wire/ops.h"

namespace voldfs::store {

// The client and the process that create something.
struct Maker {
  uint64_t session = 0;
  Credentials caller;
  bool asks_again = false;  // the request was sent before, and may have been carried out
};

// Makes a file and opens it, or opens the one that is there (kCreate). Of an open by name only the flags that
// open_file() knows count. kStub, kLeaving, EEXIST, EISDIR; ESTALE: the name leads to something else, and the client's
// kernel has to look it up again. `met`: what the name led to, where the status says so (status.h).
Result<wire::EntryBody> create_file(Store& store, const DirectoryPtr& dir, const std::string& name,
                                    const wire::CreateBody& body, const Maker& maker, const ChangeNote& note,
                                    wire::EntryBody& met);

// Fifo, socket, device, regular file (kMknod), or with a target symbolic link (kSymlink).
Result<wire::EntryBody> make_node(Store& store, const DirectoryPtr& dir, const std::string& name,
                                  const wire::MakeBody& body, const std::string& target, const Maker& maker,
                                  const ChangeNote& note, wire::EntryBody& met);

// A file without a name, open (kTmpfile). It inherits from the directory what a named one would.
Result<wire::EntryBody> make_tmpfile(Store& store, const DirectoryPtr& dir, const wire::CreateBody& body,
                                     const Maker& maker, const ChangeNote& note);

// Gives an object of this brick a further name (kLink), or a file without a name its first. In the caller's scope, as
// rename_name().
Result<wire::EntryBody> link_object(Store& store, const DirectoryPtr& dir, const std::string& name,
                                    const wire::LinkBody& body, const ChangeNote& note, wire::EntryBody& met);

// Checks that names may still be made in the directory. kDirRemoved: it is gone, or home has begun to remove it, and it
// has to stay empty until that has ended. Hold its entries(): the removal may have begun after the request was
// admitted.
Result<void> check_takes_names(const Directory& dir);

// Makes room for a name: parks a mere copy of a directory that lies there. EEXIST with `met`, kLeaving.
Result<void> vacate(Store& store, const Directory& dir, const std::string& name, wire::EntryBody& met);

}  // namespace voldfs::store
