#pragma once

#include <set>
#include <string>
#include <vector>

namespace voldfs::mgmt {

// Those of the bricks' directories that must not be touched now, for their disks do not answer. Another thread looks at
// each, and is left behind with one that takes 2 to 4 s. That one is named at once from then on, until the thread
// returns. Any thread.
std::set<std::string> find_hung(const std::vector<std::string>& brick_paths);

}  // namespace voldfs::mgmt
