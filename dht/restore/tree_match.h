#pragma once

#include <optional>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "dht/restore/changed_trees.h"

namespace voldfs::dht {

// How the newer of two trees differs from the older. An object's *twin* stands for it in the newer tree. That is the
// object with its id. Failing that, it is a new directory or an equal file under its name, such as a restore has made.
struct TreeMatch {
  std::unordered_map<Id, Id> counterparts{};  // by the older id
  std::unordered_set<Id> matched{};           // the newer ids in `twins`
  std::vector<Id> modified{};                 // older ids whose twins differ, by SnapshotPair::differ()
  std::vector<Id> mtime_changed{};            // other directories whose twins have another mtime
  std::vector<TreeName> missing{};            // names of the older tree alone, top down
  std::vector<TreeName> extra{};              // names of the newer tree alone, top down

  // The same name in the twin of its directory, if that has one.
  std::optional<TreeName> in_newer(const TreeName& name) const;
  bool is_equal() const { return modified.empty() && mtime_changed.empty() && missing.empty() && extra.empty(); }
};

Result<TreeMatch> match_trees(const SnapshotPair& pair, const ChangedTrees& trees, ProgressCounter& steps);

}  // namespace voldfs::dht
