#pragma once

#include <vector>

#include "brick/replica/stream/record.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// What a copy gives up if it loses a dispute over `record`: the record's items, or the file whose size it only checks.
std::vector<Item> conflicting_items(const RecordView& record);

}  // namespace voldfs::replica
