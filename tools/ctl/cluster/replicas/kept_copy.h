#pragma once

#include <string>

#include "brick/base/result.h"

namespace voldfs::ctl {

// Writes the copy that a quarantine has kept to the file `to`, and syncs that. An existing file keeps its inode, owner
// and mode; a new one gets the copy's. Unless `is_whole`, the copy's holes are what was not kept, and `to` must exist.
Result<void> restore_kept_copy(const std::string& copy, const std::string& to, bool is_whole);

// Copies a kept directory to `to` with its owners and modes. If `to` exists, the entries are added to it, and replace
// files of the same names. Each hard link becomes a file of its own.
Result<void> restore_kept_tree(const std::string& copy, const std::string& to);

}  // namespace voldfs::ctl
