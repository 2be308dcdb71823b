#pragma once

#include <deque>
#include <optional>
#include <string>

#include "dht/restore/changed_trees.h"

// Finds what the path of a restore means. Blocking; any thread.
namespace voldfs::dht {

struct RestoredPath {
  std::deque<std::string> names{};
  bool is_directory = false;  // it ends in a slash

  static Explained<RestoredPath> parse(const std::string& path);

  // Follows the path in the newer snapshot, as a mount would, and pairs DIR/NAME with what DIR/.snaps/OLDER/NAME shows.
  // If that is nothing, a directory is paired with its own .snaps/OLDER. None: the path leads to the root.
  Explained<std::optional<ComparedPath>> resolve(const SnapshotPair& pair) const;
};

}  // namespace voldfs::dht
