#include "dht/restore/tree_match.h"

#include <set>

namespace voldfs::dht {
namespace {

struct TwinCandidate {
  const SnapshotObject* object = nullptr;
  bool may_differ = false;
};

// The best comes first. `successor`: what has the object's name in the newer tree; may be null.
std::vector<TwinCandidate> twin_candidates(const ChangedTrees& trees, const TreeName& name,
                                           const SnapshotObject* successor) {
  const SnapshotObject& object = trees.older.at(name);
  // To replace the top directory, a restore would need a second name outside its path.
  if (name.dir.is_none() && object.is_directory() && successor) return {{successor, true}};
  const auto reaches_outside = [&](const Id& id) {
    return !trees.is_whole_volume() && trees.newer.has_other_names(id);
  };
  std::vector<TwinCandidate> candidates;
  if (const SnapshotObject* same = trees.newer.find(object.id()))
    candidates.push_back({same, !reaches_outside(object.id())});
  if (const auto outside = trees.outside.find(object.id()); outside != trees.outside.end())
    candidates.push_back({&outside->second, false});
  if (successor && successor->type == object.type && !trees.older.find(successor->id()) &&
      !reaches_outside(successor->id()))
    candidates.push_back({successor, object.is_directory()});
  return candidates;
}

Result<void> choose_twin(const SnapshotPair& pair, const SnapshotObject& object,
                         const std::vector<TwinCandidate>& candidates, TreeMatch& match, StepCount& steps) {
  for (const auto& [twin, may_differ] : candidates) {
    if (match.taken.contains(twin->id())) continue;
    const auto differs = pair.differ(object, *twin, steps);
    if (!differs) return fail(differs.error());
    if (*differs && !may_differ) continue;
    match.twins.emplace(object.id(), twin->id());
    match.taken.insert(twin->id());
    if (*differs) match.modified.push_back(object.id());
    else if (object.is_directory() && !have_same_mtime(object.attr, twin->attr)) match.retimed.push_back(object.id());
    break;
  }
  return {};
}

}  // namespace

std::optional<TreeName> TreeMatch::in_newer(const TreeName& name) const {
  if (name.dir.is_none()) return name;
  const auto twin = twins.find(name.dir);
  return twin == twins.end() ? std::nullopt : std::optional(TreeName{twin->second, name.name});
}

Result<TreeMatch> match_trees(const SnapshotPair& pair, const ChangedTrees& trees, StepCount& steps) {
  if (trees.older.has_ambiguous_id(trees.newer)) return fail(ENOTUNIQ);
  const std::vector<TreeName> names = trees.older.top_down();
  TreeMatch match{.surplus = trees.newer.top_down()};
  // A top of another type has to go, with all that is in it, before the older one can get its name.
  if (!names.empty() && !match.surplus.empty() && trees.older.at(names[0]).type != trees.newer.at(names[0]).type) {
    match.missing = names;
    return match;
  }
  std::set<TreeName> kept;
  steps.total += names.size();
  for (const TreeName& name : names) {
    const SnapshotObject& object = trees.older.at(name);
    const std::optional<TreeName> place = match.in_newer(name);
    const SnapshotObject* successor = place ? trees.newer.find(*place) : nullptr;
    if (!match.twins.contains(object.id()))
      if (auto chosen = choose_twin(pair, object, twin_candidates(trees, name, successor), match, steps); !chosen)
        return fail(chosen.error());
    const auto twin = match.twins.find(object.id());
    if (place && successor && twin != match.twins.end() && twin->second == successor->id()) kept.insert(*place);
    else match.missing.push_back(name);
    if (auto going = steps.advance(); !going) return fail(going.error());
  }
  std::erase_if(match.surplus, [&](const TreeName& name) { return kept.contains(name); });
  return match;
}

}  // namespace voldfs::dht
