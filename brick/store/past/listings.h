#pragma once

#include <set>

#include "brick/store/past/past.h"
#include "brick/store/tables/directories.h"
#include "brick/wire/snapshot.h"
#include "brick/wire/steps.h"

// Answers the queries kNames, kChanges and kChangedRanges of wire/snapshot.h. Each may list too much, and so needs no
// lock: things move only from the live tree to the newest layer and on to older ones, and are looked for in that order.
// Any thread.
namespace voldfs::store::past {

template <class Items>
struct Page {
  Items items{};
  bool has_more = false;
};

Result<Page<std::set<std::string>>> list_names(Past& past, Directories& directories,
                                               const wire::SnapshotReadBody& query, std::string_view after);
Result<Page<std::set<Id>>> list_changes(Past& past, const wire::SnapshotReadBody& query);
Result<Page<std::vector<wire::Range>>> list_changed_ranges(Past& past, const wire::SnapshotReadBody& query);

}  // namespace voldfs::store::past
