#pragma once

#include <cstdint>
#include <string>

#include "brick/base/disk/file_system_trials.h"
#include "brick/base/result.h"

// Tries out everything that a brick needs from its file system. The probe works in a directory of its own inside `dir`,
// removes it afterwards, and keeps the modification time of `dir`. `path` names the brick in messages. Needs root.
namespace voldfs::store {

// For a directory that is to become a brick. Refuses a file system that lacks anything, is read-only, or has no more
// than `min_free_percent` of its blocks or inodes free.
Explained<void> probe_for_new_brick(int dir, const std::string& path, uint32_t min_free_percent);

// For a brick that starts. Refuses a file system that takes no writes, or lacks extended attributes or file handles.
// Anything else that is lacking is logged, and a full disk passes.
Explained<void> probe_for_existing_brick(int dir, const std::string& path);

}  // namespace voldfs::store
