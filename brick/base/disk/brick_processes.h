#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <unordered_map>

namespace voldfs {

// Which process serves which brick, by the locks that the kernel listed at one moment. It takes no lock itself, which
// would disturb a brick that is just starting.
class BrickProcesses {
 public:
  static BrickProcesses look();  // at /proc/locks
  // The process that holds a brick directory's lock; none: nobody serves it.
  std::optional<pid_t> process_of_brick(const std::string& brick_path) const;

 private:
  std::unordered_multimap<std::string, pid_t> holders_;  // by device and inode, as the kernel writes them
};

std::optional<pid_t> process_of_brick(const std::string& brick_path);  // with a look of its own

}  // namespace voldfs
