#include "dht/restore/diff.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "dht/restore/tree_match.h"

namespace voldfs::dht {
namespace {

std::vector<Difference> list_differences(const ChangedTrees& trees, const TreeMatch& match) {
  std::vector<Difference> list;
  const auto add = [&](DifferenceKind kind, const TreeName& name, std::string old_path = {}) {
    const PartialTree& tree = kind == DifferenceKind::kRemoved ? trees.older : trees.newer;
    list.push_back({kind, tree.at(name).type, tree.path_of(name), std::move(old_path)});
  };
  std::multimap<Id, TreeName> gained;
  for (const TreeName& name : match.extra) gained.emplace(trees.newer.at(name).id(), name);
  std::vector<TreeName> lost;
  for (const TreeName& name : match.missing) {
    const auto counterpart = match.counterparts.find(trees.older.at(name).id());
    const auto renamed = counterpart == match.counterparts.end() ? gained.end() : gained.find(counterpart->second);
    if (renamed == gained.end()) {
      lost.push_back(name);
      continue;
    }
    add(DifferenceKind::kRenamed, renamed->second, trees.older.path_of(name));
    gained.erase(renamed);
  }
  std::set<TreeName> added, modified;
  for (const auto& [id, name] : gained) added.insert(name);
  for (const TreeName& name : lost) {
    const auto place = match.in_newer(name);
    if (place && added.contains(*place) && trees.newer.at(*place).type == trees.older.at(name).type)
      modified.insert(added.extract(*place));
    else add(DifferenceKind::kRemoved, name);
  }
  for (const Id& id : match.modified) {
    const std::vector<TreeName>& names = trees.newer.names_of(match.counterparts.at(id));
    modified.insert(std::ranges::min(names, {}, [&](const TreeName& name) { return added.contains(name); }));
  }
  for (const TreeName& name : added) add(DifferenceKind::kAdded, name);
  for (const TreeName& name : modified) add(DifferenceKind::kModified, name);
  std::ranges::sort(list, {}, [](const Difference& each) { return std::tie(each.path, each.kind); });
  return list;
}

}  // namespace

Explained<std::vector<Difference>> diff_snapshots(Volume& volume, const Snapshot& older, const Snapshot& newer,
                                                  const DiffProgress& progress) {
  const auto pair = SnapshotPair::open(volume, older, newer);
  if (!pair) return explain(pair.error());
  ProgressCounter steps{[&](const ProgressCounter& count) {
    if (progress) progress(count.done, count.total);
    return true;
  }};
  const auto trees = changes_of_volume(*pair, steps, OtherLinks::kPlaceholder);
  if (!trees) return explain(pair->describe(trees.error()));
  const auto match = match_trees(*pair, *trees, steps);
  if (!match) return explain(pair->describe(match.error()));
  return list_differences(*trees, *match);
}

}  // namespace voldfs::dht
