#pragma once

#include <vector>

#include "brick/replica/stream/record.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// Returns the parts of the tree that must be repaired on the losing side of a conflict over `record`. A conflict arises
// when an update from the primary does not fit a secondary's copy, so that one of the two copies must be damaged.
//
// The result contains the record's items (the entries, attributes and ranges that it changes) and, for a copy between
// files, the source range. If an update has no items because it only checks a file's size, the result is all data of
// that file. Malformed parts of the record are ignored.
std::vector<Item> conflicting_items(const RecordView& record);

}  // namespace voldfs::replica
