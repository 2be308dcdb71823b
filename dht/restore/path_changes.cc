#include <map>

#include "dht/restore/changed_trees.h"

namespace voldfs::dht {
namespace {

struct ObjectsOfName {
  MaybeObject older{}, newer{};
};

// Adds the entries of the two directories to the trees, except for files that are certainly unchanged. Returns the
// subdirectories.
Result<std::map<std::string, ObjectsOfName>> add_children(const SnapshotPair& pair, const ObjectsOfName& dirs,
                                                          ChangedTrees& trees, ProgressCounter& steps) {
  std::map<std::string, ObjectsOfName> children;
  const auto list = [&](const SnapshotReader& reader, MaybeObject ObjectsOfName::*side) -> Result<void> {
    const MaybeObject& dir = dirs.*side;
    if (!dir || !dir->is_directory()) return {};
    return for_each_child(reader, *dir, steps, [&](const SnapshotObject& child) {
      children[child.name].*side = child;
      return Result<void>();
    });
  };
  if (auto listed = list(pair.older, &ObjectsOfName::older); !listed) return fail(listed.error());
  if (auto listed = list(pair.newer, &ObjectsOfName::newer); !listed) return fail(listed.error());
  std::map<std::string, ObjectsOfName> subdirectories;
  for (const auto& [name, child] : children) {
    const MaybeObject &before = child.older, &after = child.newer;
    const bool has_stayed = before && after && before->id() == after->id() && before->dir == after->dir;
    if (has_stayed && !before->is_directory() && before->attr.nlink == 1 && after->attr.nlink == 1 &&
        !pair.changed.contains(before->id()))
      continue;
    if (before) trees.older.add({before->dir, name}, *before);
    if (after) trees.newer.add({after->dir, name}, *after);
    if ((before && before->is_directory()) || (after && after->is_directory())) subdirectories.emplace(name, child);
  }
  return subdirectories;
}

Result<void> find_outside_links(const SnapshotPair& pair, ChangedTrees& trees, ProgressCounter& steps) {
  std::unordered_set<Id> sought;
  for (const TreeName& name : trees.older.top_down())
    if (const Id& id = trees.older.at(name).id(); trees.older.has_other_names(id) && !trees.newer.find(id))
      sought.insert(id);
  const auto found = search_names(pair.newer, kRootId, SearchDepth::kTree, trees.newer, sought, steps);
  if (!found) return fail(found.error());
  for (const SnapshotObject& file : *found) trees.outside.emplace(file.id(), file);
  return {};
}

}  // namespace

Result<ChangedTrees> changes_of_path(const SnapshotPair& pair, const ComparedPath& path, ProgressCounter& steps) {
  ChangedTrees trees{PartialTree(path.path), PartialTree(path.path), path.parent_dir};
  if (path.older) trees.older.add({{}, path.last_name}, *path.older);
  if (path.newer) trees.newer.add({{}, path.last_name}, *path.newer);
  std::vector<ObjectsOfName> unread{{path.older, path.newer}};
  for (++steps.total; !unread.empty();) {
    const auto subdirectories = add_children(pair, unread.back(), trees, steps);
    if (!subdirectories) return fail(subdirectories.error());
    unread.pop_back();
    for (const auto& [name, dirs] : *subdirectories) unread.push_back(dirs);
    steps.total += subdirectories->size();
    if (auto advanced = steps.advance(); !advanced) return fail(advanced.error());
  }
  if (auto found = find_outside_links(pair, trees, steps); !found) return fail(found.error());
  return trees;
}

}  // namespace voldfs::dht
