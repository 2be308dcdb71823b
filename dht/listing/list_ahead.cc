#include "dht/listing/list_ahead.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "dht/cache/speculation.h"
#include "dht/names/name_ops.h"
#include "dht/node/refs.h"

namespace voldfs::dht {

bool has_remote_brick(const Topology& topology, const NodePtr& dir) {
  const auto map = topology.map();
  return std::ranges::any_of(set_of(dir), [&](SubvolumeId ordinal) {
    const BrickEntry* const brick = map->brick(ordinal);
    return brick != nullptr && (brick->unix_socket.empty() || ::access(brick->unix_socket.c_str(), F_OK) != 0);
  });
}

ListAhead::Level* ListAhead::find(const NodePtr& dir) {
  const auto found = dir ? std::ranges::find(levels_, dir->id(), &Level::dir) : levels_.end();
  if (found == levels_.end()) return nullptr;
  levels_.splice(levels_.begin(), levels_, found);
  return &levels_.front();
}

void ListAhead::listed(const NodePtr& dir, std::vector<std::string> names) {
  if (names.empty() || !has_remote_brick(ns_.topology, dir)) return;
  const NodePtr parent = dir->name().parent;
  const MutexLock lock(mutex_);
  Level* level = find(dir);
  if (level == nullptr) {
    const Level* const above = find(parent);
    const bool is_below_walk = above != nullptr && above->in_order >= kInOrderMin;
    level = &levels_.emplace_front(Level{dir->id(), is_below_walk ? kInOrderMin - 1 : 0});
    if (levels_.size() > kLevelsMax) levels_.pop_back();
  }
  names.resize(std::min(names.size(), kNamesMax - level->rest.size()));
  for (std::string& name : names) level->rest.push_back({std::move(name)});
}

void ListAhead::entered(const Node& dir) {
  const Node::Name name = dir.name();
  const MutexLock lock(mutex_);
  Level* const level = find(name.parent);
  levels_.remove_if([&](const Level& each) { return &each != level && (each.dir == dir.id() || each.rest.empty()); });
  if (level == nullptr) return;
  std::deque<Subdirectory>& rest = level->rest;
  const auto end = rest.begin() + static_cast<std::ptrdiff_t>(std::min(rest.size(), kSkippedMax + 1));
  const auto found = std::ranges::find(rest.begin(), end, name.name, &Subdirectory::name);
  if (found == end) return;
  rest.erase(rest.begin(), found + 1);
  if (++level->in_order < kInOrderMin) return;
  for (size_t i = 0; i < std::min(rest.size(), kAhead); ++i)
    if (!rest[i].fetched) fetch(name.parent, rest[i]);
}

// The application meets any error by its own request.
void ListAhead::fetch(const NodePtr& parent, Subdirectory& next) {
  next.fetched = std::make_shared<NodePtr>();
  const std::weak_ptr<NodePtr> fetched = next.fetched;
  run(ns_.topology.hashed(parent, next.name), fetched, [this, parent, name = next.name, fetched](NodePtr& node) {
    const SpeculationScope speculation;
    Caller quick;
    quick.only_if_up = quick.fails_if_held = true;
    const auto found = lookup(ns_, parent, name, quick, nullptr);
    if (!found || found->lost || !found->node->is_directory()) return;
    node = found->node;
    for (const SubvolumeId brick : set_of(node))
      run(brick, fetched,
          [this, brick, quick](const NodePtr& dir) { ns_.look_ahead.fetch_listing(dir, brick, quick); });
  });
}

void ListAhead::run(SubvolumeId brick, std::weak_ptr<NodePtr> fetched, std::function<void(NodePtr&)> task) {
  if (tasks_ >= kTasksMax) return pool_.see_to_thread();
  ++tasks_;
  pool_.run_in_lane(brick, [this, fetched = std::move(fetched), task = std::move(task)] {
    if (const auto wanted = fetched.lock()) task(*wanted);
    --tasks_;
  });
}

}  // namespace voldfs::dht
