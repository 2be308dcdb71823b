#include "dht/restore/partial_tree.h"

#include <algorithm>
#include <unordered_set>

namespace voldfs::dht {

void PartialTree::add(const TreeName& name, const SnapshotObject& object) {
  if (const SnapshotObject* known = find(object.id()); known && known->type != object.type) has_ambiguous_id_ = true;
  else if (names_.emplace(name, object.id()).second)
    items_.try_emplace(object.id(), Item{object}).first->second.names.push_back(name);
}

void PartialTree::prune() {
  const std::vector<TreeName> reached = top_down();
  if (reached.size() == names_.size() || has_ambiguous_id_) return;
  PartialTree pruned(top_path_);
  for (const TreeName& name : reached) pruned.add(name, at(name));
  *this = std::move(pruned);
}

const SnapshotObject* PartialTree::find(const TreeName& name) const {
  const auto found = names_.find(name);
  return found == names_.end() ? nullptr : &at(found->second);
}

const SnapshotObject* PartialTree::find(const Id& id) const {
  const auto found = items_.find(id);
  return found == items_.end() ? nullptr : &found->second.object;
}

bool PartialTree::has_other_names(const Id& id) const {
  const Item& item = items_.at(id);
  return !item.object.is_directory() && item.object.attr.nlink > item.names.size();
}

bool PartialTree::has_ambiguous_id(const PartialTree& other) const {
  const auto has_other_type = [&](const auto& item) {
    const SnapshotObject* const same = other.find(item.first);
    return same != nullptr && same->type != item.second.object.type;
  };
  return has_ambiguous_id_ || other.has_ambiguous_id_ || std::ranges::any_of(items_, has_other_type);
}

std::vector<TreeName> PartialTree::top_down() const {
  std::vector<TreeName> order;
  // Each directory is visited only once, because a damaged volume may contain a cycle.
  std::unordered_set<Id> directories;
  const auto add_names_in = [&](const Id& dir) {
    for (auto each = names_.lower_bound({dir, {}}); each != names_.end() && each->first.dir == dir; ++each)
      if (!at(each->second).is_directory() || directories.insert(each->second).second) order.push_back(each->first);
  };
  add_names_in({});
  for (size_t next = 0; next < order.size(); ++next)
    if (at(order[next]).is_directory()) add_names_in(names_.at(order[next]));
  return order;
}

std::string PartialTree::path_of(const TreeName& name) const {
  std::string below;
  for (const TreeName* each = &name; !each->dir.is_none(); each = &names_of(each->dir).front())
    below.insert(0, "/" + each->name);
  return top_path_ == "/" && !below.empty() ? below : top_path_ + below;
}

}  // namespace voldfs::dht
