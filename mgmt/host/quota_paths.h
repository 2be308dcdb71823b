#pragma once

#include "mgmt/host/quota_bricks.h"

namespace voldfs::mgmt {

// A quota belongs to its directory's id, and only the bricks know the path that this has now.

// Returns the ids from the root down to the directory. `path` begins at the volume's root, and symbolic links are not
// followed. It may also be "id:" and the id of a directory that has a quota, which is then returned alone.
Explained<std::vector<Id>> resolve_quota_path(QuotaBricks& bricks, const std::string& path);

struct DirectoryPlace {
  std::string path;             // any bytes. "id:" and the id if the bricks cannot tell
  std::vector<Id> ancestors{};  // as far as they are known
  uint64_t subdirectories = 0;
  bool is_removed = false;  // surely
};

std::map<Id, DirectoryPlace> locate_directories(QuotaBricks& bricks, const std::vector<Id>& ids);

}  // namespace voldfs::mgmt
