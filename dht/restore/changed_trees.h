#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "dht/restore/snapshot_walk.h"

// Collects the parts of two snapshots that may differ. This is the first stage of a diff or a restore, and
// match_trees() (tree_match.h) then finds the actual differences. A volume can have many millions of files, of which
// few have changed, so only the candidates are loaded into memory.
//
// The functions block, and may be called from any thread. They fail with the errors of SnapshotReader, or with
// ECANCELED if the callback of `steps` asks them to stop.
namespace voldfs::dht {

// One partial tree (a subset of the directory tree) for each of two snapshots. The comparison covers one path and
// everything below it. Together the trees contain whatever may differ there, and the directories that lead to those
// objects. They may also contain unchanged objects. The trees guarantee the following:
//
// - A name that is in neither tree is the same in both snapshots.
// - An object (a file or directory) that is in neither tree is unchanged.
// - An object that is below the path in both snapshots is either in both trees or in neither.
struct ChangedTrees {
  PartialTree older, newer;

  // The remaining members are set only for a path other than the root. In that case, a tree that contains a file
  // contains all of the file's names below the path.

  // The id of the directory that contains the last component of the path, in the newer snapshot.
  Id parent_dir{};
  // The files of the older tree that also had a hard link outside the path, and that the newer snapshot has only
  // outside the path. The values describe them as they are in the newer snapshot.
  std::unordered_map<Id, SnapshotObject> outside{};

  bool is_whole_volume() const { return parent_dir.is_none(); }
};

// Selects how the trees represent a file that has gained or lost a hard link and is otherwise unchanged. Such a file
// must be in both trees, so it needs one of its unchanged names, and finding one can require a walk of the volume.
enum class OtherLinks : uint8_t {
  kOneName,      // Find a real name. A restore needs one as the source of link(2).
  kPlaceholder,  // Use an invalid name in the root directory, which is enough for a diff.
  // Leave a file that has only lost links out of the newer tree, as if it had been deleted. That is enough for a
  // mirror, which only goes forward.
  kOneNameIfLinked,
};

// Returns the trees for the whole volume. The bricks (the processes that store the volume) report which ids and names
// have changed, so the cost is proportional to the number of changes, plus the size of the directories whose layout
// (the assignment of names to bricks) a rebalance has changed. The function walks the volume only if it needs a name of
// a changed file and no brick knows one.
Result<ChangedTrees> changes_of_volume(const SnapshotPair& pair, ProgressCounter& steps,
                                       OtherLinks other_links = OtherLinks::kOneName);

// A path, and the object that it refers to in each of two snapshots. RestoredPath::resolve() produces it for any path
// other than the root.
struct ComparedPath {
  // The absolute path within the volume, with symbolic links resolved, and its last component.
  std::string path{}, last_name{};
  // The id of the directory that contains `last_name`, in the newer snapshot.
  Id parent_dir{};
  // Each is empty if the path does not exist in that snapshot.
  MaybeObject older{}, newer{};
};

// Returns the trees for `path` and everything below it. It lists that whole subtree in both snapshots, because a
// directory that was moved into or out of the path takes along files that no brick reports as changed. If a file with
// hard links outside the path has disappeared from the path, it also searches the volume for that file.
Result<ChangedTrees> changes_of_path(const SnapshotPair& pair, const ComparedPath& path, ProgressCounter& steps);

}  // namespace voldfs::dht
