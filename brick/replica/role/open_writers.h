#pragma once

#include <optional>
#include <string>

namespace voldfs::replica {

// Returns the path, from `root`, of a user's file in the brick that some process has open or mapped for writing. A file
// that was handed out for passthrough outlives its session, its mount and the brick's process, so only the kernel
// knows. Opens every file once. What cannot be examined is logged and skipped. REQUIRES: nobody serves the brick.
std::optional<std::string> find_file_with_writer(int root);

}  // namespace voldfs::replica
