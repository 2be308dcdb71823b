#pragma once

#include <string>

#include "brick/base/result.h"

namespace voldfs::ctl {

// Writes the copy that a quarantine has kept to the file `to`, and syncs that. An existing file keeps its inode, owner
// and mode; a new one gets the copy's. Unless `is_whole`, the copy's holes are what was not kept, and `to` must exist.
Result<void> restore_kept_copy(const std::string& copy, const std::string& to, bool is_whole);

}  // namespace voldfs::ctl
