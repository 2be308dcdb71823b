#pragma once

#include <deque>
#include <optional>
#include <string>

#include "dht/restore/changed_trees.h"

namespace voldfs::dht {

// The path that a user has asked to restore from a snapshot. Its meaning is not obvious, because directories may have
// been renamed and symbolic links may have changed since the snapshot was taken.
//
// A restore uses it in two steps. It calls parse() first, so that a malformed path is rejected before any work is done.
// It then takes a snapshot of the live volume, and calls resolve() to find the two objects to compare. The struct is a
// plain value. Its errors are complete messages for the administrator.
struct RestoredPath {
  // The components of the path, starting at the root of the volume.
  std::deque<std::string> names{};
  // True if the path ends in "/" or "/.". It must then be a directory, and a final symbolic link is followed.
  bool is_directory = false;

  // Splits `path` into its components, and drops any ".". Fails if the path is empty, or if a component is not a valid
  // file name.
  static Explained<RestoredPath> parse(const std::string& path);

  // Walks the path in the newer snapshot of `pair`, as a lookup in the mounted volume would, and returns the object
  // that it refers to in each snapshot. The result is empty if the path refers to the root of the volume. The call
  // blocks.
  //
  // For DIR/NAME, the older object is the one that a user sees at DIR/.snaps/OLDER/NAME, where `.snaps` is the virtual
  // directory for browsing snapshots and OLDER is the older snapshot's name. So a rename of DIR makes no difference. If
  // there is no such object and NAME is a directory, the older object is that same directory under its former name, if
  // it existed.
  //
  // Fails if the path exists in neither snapshot, or if its parent directory is missing from the newer one. It also
  // refuses to follow a symbolic link that is absolute, that leads out of the volume, or that differs in the older
  // snapshot.
  Explained<std::optional<ComparedPath>> resolve(const SnapshotPair& pair) const;
};

}  // namespace voldfs::dht
