#include "dht/restore/tree_match.h"

#include <set>

namespace voldfs::dht {
namespace {

struct CounterpartCandidate {
  const SnapshotObject* object = nullptr;
  bool may_differ = false;
};

// Returns the possible counterparts of the older object at `name`, best first. `successor` is the object that has this
// name in the newer tree, or null.
std::vector<CounterpartCandidate> counterpart_candidates(const ChangedTrees& trees, const TreeName& name,
                                                         const SnapshotObject* successor) {
  const SnapshotObject& object = trees.older.at(name);
  // The top directory is never replaced, because that would require a temporary name outside the restored path.
  if (name.dir.is_none() && object.is_directory() && successor) return {{successor, true}};
  const auto reaches_outside = [&](const Id& id) {
    return !trees.is_whole_volume() && trees.newer.has_other_names(id);
  };
  std::vector<CounterpartCandidate> candidates;
  if (const SnapshotObject* same = trees.newer.find(object.id()))
    candidates.push_back({same, !reaches_outside(object.id())});
  if (const auto outside = trees.outside.find(object.id()); outside != trees.outside.end())
    candidates.push_back({&outside->second, false});
  if (successor && successor->type == object.type && !trees.older.find(successor->id()) &&
      !trees.newer.has_other_names(successor->id()))
    candidates.push_back({successor, object.is_directory()});
  return candidates;
}

// A symbolic link or a device cannot be changed into another one.
bool cannot_become(const SnapshotObject& has, const SnapshotObject& wanted) {
  return has.id() != wanted.id() && !wanted.is_directory() && wanted.type != wire::ObjectType::kFile;
}

// `pair` is null if no objects are to be compared.
Result<void> choose_counterpart(const SnapshotPair* pair, const SnapshotObject& object,
                                const std::vector<CounterpartCandidate>& candidates, TreeMatch& match,
                                ProgressCounter& steps) {
  for (const auto& [counterpart, may_differ] : candidates) {
    if (match.matched.contains(counterpart->id())) continue;
    const auto differs =
        pair != nullptr ? pair->differ(object, *counterpart, steps) : cannot_become(*counterpart, object);
    if (!differs) return fail(differs.error());
    if (*differs && !may_differ) continue;
    match.counterparts.emplace(object.id(), counterpart->id());
    match.matched.insert(counterpart->id());
    if (*differs) match.modified.push_back(object.id());
    else if (object.is_directory() && !have_same_mtime(object.attr, counterpart->attr))
      match.mtime_changed.push_back(object.id());
    break;
  }
  return {};
}

Result<TreeMatch> pair_objects(const SnapshotPair* pair, const ChangedTrees& trees, ProgressCounter& steps) {
  if (trees.older.has_ambiguous_id(trees.newer)) return fail(ENOTUNIQ);
  const std::vector<TreeName> names = trees.older.top_down();
  TreeMatch match{.extra = trees.newer.top_down()};
  // If the type of the top has changed, it must be removed with all of its contents before the older object can take
  // its name.
  if (!names.empty() && !match.extra.empty() && trees.older.at(names[0]).type != trees.newer.at(names[0]).type) {
    match.missing = names;
    return match;
  }
  std::set<TreeName> kept;
  steps.total += names.size();
  for (const TreeName& name : names) {
    const SnapshotObject& object = trees.older.at(name);
    const std::optional<TreeName> place = match.in_newer(name);
    const SnapshotObject* successor = place ? trees.newer.find(*place) : nullptr;
    if (!match.counterparts.contains(object.id()))
      if (auto chosen = choose_counterpart(pair, object, counterpart_candidates(trees, name, successor), match, steps);
          !chosen)
        return fail(chosen.error());
    const auto counterpart = match.counterparts.find(object.id());
    if (place && successor && counterpart != match.counterparts.end() && counterpart->second == successor->id())
      kept.insert(*place);
    else match.missing.push_back(name);
    if (auto advanced = steps.advance(); !advanced) return fail(advanced.error());
  }
  std::erase_if(match.extra, [&](const TreeName& name) { return kept.contains(name); });
  return match;
}

}  // namespace

std::optional<TreeName> TreeMatch::in_newer(const TreeName& name) const {
  if (name.dir.is_none()) return name;
  const auto counterpart = counterparts.find(name.dir);
  return counterpart == counterparts.end() ? std::nullopt : std::optional(TreeName{counterpart->second, name.name});
}

Result<TreeMatch> match_trees(const SnapshotPair& pair, const ChangedTrees& trees, ProgressCounter& steps) {
  return pair_objects(&pair, trees, steps);
}

Result<TreeMatch> match_names(const ChangedTrees& trees, ProgressCounter& steps) {
  return pair_objects(nullptr, trees, steps);
}

}  // namespace voldfs::dht
