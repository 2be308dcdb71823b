#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "dht/restore/snapshot_walk.h"

namespace voldfs::dht {

// The parts of two snapshots in which they may differ, below one path. A name that neither tree has is the same in both
// snapshots, and an object that neither has is unchanged. An object that lies below the path in both snapshots is in
// both trees, or in none.
struct ChangedTrees {
  PartialTree older, newer;

  // The rest is for a path other than the root. Then a tree has all of a file's names below that path, or none.
  Id parent_dir{};  // the directory that has the path's last name, in the newer snapshot
  // Files of the older tree that had a hard link outside the path, and now are only there: as in the newer snapshot.
  std::unordered_map<Id, SnapshotObject> outside{};

  bool is_whole_volume() const { return parent_dir.is_none(); }
};

// What the trees have of the other names of a file that has gained or lost a hard link, and is otherwise unchanged.
enum class OtherLinks : uint8_t {
  kOneName,      // such as a restore needs to make a link
  kPlaceholder,  // a name in the root that no file can have
};

// Costs in proportion to the changes, and to the directories that a rebalance has changed. It walks the volume only for
// a name that it needs and no brick can tell.
Result<ChangedTrees> changes_of_volume(const SnapshotPair& pair, ProgressCounter& steps,
                                       OtherLinks other_links = OtherLinks::kOneName);

// A path other than the root, and what it leads to in each snapshot.
struct ComparedPath {
  std::string path{}, last_name{};
  Id parent_dir{};  // as in ChangedTrees
  MaybeObject older{}, newer{};
};

// Lists all below the path, since no brick knows what a directory has brought along into it.
Result<ChangedTrees> changes_of_path(const SnapshotPair& pair, const ComparedPath& path, ProgressCounter& steps);

}  // namespace voldfs::dht
