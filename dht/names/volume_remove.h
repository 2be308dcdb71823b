#pragma once

#include "dht/names/volume_lookup.h"

// Removal of directories in phases (docs/design/namespace.md, row "rmdir"), for rmdir and for the rename that
// replaces a directory.
namespace voldfs::dht {

// Begins a removal: home stops the growth of the directory's set, then the whole set checks that the directory is
// empty. From here on nothing can be added to it. ENOTEMPTY: cancelled again, everywhere. EBUSY: another client removes
// it. `name` in `parent` leads to it.
Result<void> begin_removal(const Namespace& ns, const NodePtr& victim, const NodePtr& parent, std::string_view name,
                           const Id& txn, const Caller& caller);
// Removes the directory at home. Called by the client that has committed the loss of its name, or by any other after
// it.
Result<void> finish_removal(const Namespace& ns, const NodePtr& victim, const NodePtr& parent, std::string_view name,
                            const Id& txn, const Caller& caller);
// Removes the backup's copy once the directory is gone at home: if home went down, the copy would tell of a directory
// that does not exist.
void drop_backup(const Namespace& ns, const wire::DirRecord& record, const Id& txn);
// Undoes begin_removal(). Success also if there is nothing to cancel.
// `gone`: copies that it has removed, whose times of modification are to live on.
Result<void> cancel_removal(const Namespace& ns, const Id& victim, const Id& txn, const Caller& caller,
                            std::span<const wire::DirAfter> gone = {});

// Ends a removal that home has reported for `waited_ms`, if a living client would have ended it by then. EBUSY: its
// client still has time.
Result<void> end_abandoned_removal(const Namespace& ns, const NodePtr& dir, int64_t waited_ms, const Caller& caller);

// Parks what lies in a brick's copy of the directory without a name that leads to it. ENOTEMPTY: there are names.
Result<void> park_orphans(const Namespace& ns, const NodePtr& dir, uint16_t ordinal, const Caller& caller);

}  // namespace voldfs::dht
