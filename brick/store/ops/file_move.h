#pragma once

#include "brick/store/entry/names_entry.h"
#include "brick/wire/ops.h"

namespace voldfs::store {

// Moves a file to the path that its name has (kSettle, disk-format.md "Transactions").
Result<wire::EntryBody> move_file(Store& store, const wire::SettleBody& body, const std::string& old_name,
                                  const std::string& new_name, wire::EntryBody& met);

}  // namespace voldfs::store
