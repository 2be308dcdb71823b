#pragma once

#include "brick/store/tables/directories.h"

namespace voldfs::store {

// Counts the names in the directory that lead to directories anew, by reading all of it: after a kill between a change
// and its count. Nobody changes the directory meanwhile.
Result<void> recount_subdirectories(Directory& dir);

// Whether this is a home that the directory above it on this brick counts. After a rename that is the old parent, until
// the home has moved.
bool counts_where_it_lies(const wire::DirRecord& record);

}  // namespace voldfs::store
