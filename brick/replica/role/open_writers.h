#pragma once

#include <optional>
#include <string>

namespace voldfs::replica {

// Searches the brick whose directory is `root` for a user's file that some process has open or mapped for writing.
// Returns the path of the first such file relative to `root`, or no value if there is none.
//
// A plain brick must pass this check before it becomes a replica. With passthrough, a local mount writes directly to
// the brick's files, and those writes would not be replicated. Such a descriptor can outlive the mount and the brick's
// process, so only the kernel knows about it, and the function has to open every file once. Entries that cannot be
// examined are skipped, and their number is logged.
//
// REQUIRES: No process is serving the brick.
std::optional<std::string> find_file_with_writer(int root);

}  // namespace voldfs::replica
