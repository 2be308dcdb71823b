#pragma once

#include <optional>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "dht/restore/changed_trees.h"

namespace voldfs::dht {

// Describes how the directory tree of a newer snapshot differs from that of an older one. match_trees() computes it. A
// diff prints it as added, removed, renamed and modified paths, and a restore uses it as the list of changes to
// reverse. It is a plain value whose ids and names refer to the ChangedTrees from which it was computed.
//
// Each object (a file or directory) of the older tree is paired with at most one object of the newer tree, its
// "counterpart". Normally that is the object with the same id, even after a rename. If the newer tree has no object
// with that id, the counterpart is a new object with the same name, provided that both are directories, or that both
// are files with identical data and attributes. The second rule exists because a restore gives new ids to the objects
// that it recreates. Without the rule they would still count as differences, and a repeated restore would redo the work
// of the first.
//
// When only one path is compared, two more rules apply. A directory at the top is always paired with the directory that
// now has that path. A changed file cannot be a counterpart if it also has a hard link outside the path, because
// modifying the file would affect that other link.
struct TreeMatch {
  // Maps the id of an older object to the id of its counterpart. An object without a counterpart has no entry.
  std::unordered_map<Id, Id> counterparts{};
  // The ids of the newer objects that are counterparts, that is, the values of `counterparts`.
  std::unordered_set<Id> matched{};
  // The older objects whose counterparts have different data or attributes, according to SnapshotPair::differ().
  std::vector<Id> modified{};
  // The older directories that are not in `modified`, but whose counterparts have a different mtime. A diff does not
  // list them, but a restore resets their timestamps.
  std::vector<Id> mtime_changed{};
  // The entries of the older tree that are absent from the newer tree, or that refer to something other than the
  // counterpart there. A restore creates them. Each directory comes before its contents.
  std::vector<TreeName> missing{};
  // The entries of the newer tree that match no entry of the older tree, in the same order. A restore removes them. A
  // renamed object has its old name in `missing` and its new name here.
  std::vector<TreeName> extra{};

  // Translates an entry of the older tree to the same name in the counterpart of its directory, whether or not that
  // name exists there. The result is empty if the directory has no counterpart.
  std::optional<TreeName> in_newer(const TreeName& name) const;
  // Returns true if the trees do not differ at all.
  bool is_equal() const { return modified.empty() && mtime_changed.empty() && missing.empty() && extra.empty(); }
};

// Pairs the objects of the two trees from the top down, and compares each pair. The call blocks, because it reads
// attributes and file data from the snapshots. It fails with ENOTUNIQ if objects of different types share an id, with
// ECANCELED if the callback of `steps` asks it to stop, or with an error of SnapshotReader.
Result<TreeMatch> match_trees(const SnapshotPair& pair, const ChangedTrees& trees, ProgressCounter& steps);
// The same without reading anything: no pair counts as different, so `modified` stays empty. The caller has to compare
// all pairs itself.
Result<TreeMatch> match_names(const ChangedTrees& trees, ProgressCounter& steps);

}  // namespace voldfs::dht
