#pragma once

#include <set>

#include "brick/store/past/past.h"
#include "brick/store/tables/directories.h"
#include "brick/wire/snapshot.h"
#include "brick/wire/steps.h"

// Lists the names in a directory of a snapshot, and what differs between two snapshots. These functions answer the
// queries kNames, kChanges and kChangedRanges of wire/snapshot.h, which clients use to read directories, to compare
// snapshots and to restore them.
//
// The answers come from the records in the snapshots' layers (the directories in which old versions are saved; see
// keeping_disk.h). An answer may contain too many items (names, ids or byte ranges), but never too few, and the client
// checks each item. A listing needs no lock. An old version only ever moves from the live tree to the newest layer and
// from there to older layers, and the functions search in the same order, so they cannot miss it.
//
// The functions block, and any thread may call them. A result is valid only if SnapshotView::check() succeeds
// afterwards, which confirms that the snapshot has not been deleted or damaged in the meantime.
namespace voldfs::store::past {

// One part of a sorted listing. If `has_more` is true, the client repeats the query, starting after the last item.
template <class Items>
struct Page {
  Items items{};
  bool has_more = false;
};

// Returns the names after `after` that the directory `query.dir` may have had at `query.snapshot`. If `query.until`
// names a later snapshot, it returns the names that may differ between the two snapshots instead.
Result<Page<std::set<std::string>>> list_names(Past& past, Directories& directories,
                                               const wire::SnapshotReadBody& query, std::string_view after);

// Returns the ids after `query.object.id` of the files and directories that may differ between the snapshots
// `query.snapshot` and `query.until`.
Result<Page<std::set<Id>>> list_changes(Past& past, const wire::SnapshotReadBody& query);

// Returns the byte ranges from `query.offset` on in which the file `query.object.id` may differ between the snapshots
// `query.snapshot` and `query.until`. The last range may extend far beyond the end of the file.
Result<Page<std::vector<wire::Range>>> list_changed_ranges(Past& past, const wire::SnapshotReadBody& query);

}  // namespace voldfs::store::past
