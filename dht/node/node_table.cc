#include <algorithm>
#include <utility>
#include <vector>

#include "dht/node/node.h"

// All nodes of a mount, and which of them are counted.
namespace voldfs::dht {

NodePtr NodeTable::get(const Id& id, wire::ObjectType type) {
  Shard& shard = this->shard(id);
  std::lock_guard lock(shard.mutex);
  if (shard.nodes.size() >= shard.sweep_at) {
    std::erase_if(shard.nodes, [](const auto& entry) { return entry.second.node.expired(); });
    shard.sweep_at = std::max<size_t>(kSweepMin, 2 * shard.nodes.size());
  }
  Entry& entry = shard.nodes[id];
  NodePtr node = entry.node.lock();
  if (!node || node->type() != type) {  // an id never changes its type; a confused brick may say so
    node = make_(id, type);
    entry.node = node;
  }
  return node;
}

NodePtr NodeTable::find(const Id& id) { return find_by(hash_of(id), id); }
NodePtr NodeTable::find(ByHash id) { return find_by(id.hash, id); }

template <class Key>
NodePtr NodeTable::find_by(size_t hash, const Key& key) {
  Shard& shard = shards_[hash % kShards];
  std::lock_guard lock(shard.mutex);
  const auto found = shard.nodes.find(key);
  return found == shard.nodes.end() ? nullptr : found->second.node.lock();
}

bool NodeTable::count(const NodePtr& node, uint64_t n) {
  if (n == 0) return false;
  Shard& shard = this->shard(node->id());
  std::lock_guard lock(shard.mutex);
  const bool is_new = node->references_ == 0;
  if (is_new) counted_.fetch_add(1);
  node->references_ += n;
  Entry& entry = shard.nodes[node->id()];
  if (entry.node.expired()) entry.node = node;
  if (!entry.held) entry.held = node;
  return is_new;
}

void NodeTable::forget(Node* node, uint64_t n) {
  Shard& shard = this->shard(node->id());
  NodePtr last;  // ends outside of the lock: a parent of it may be in the same shard
  const bool is_removed = node->removed().has_value();
  std::lock_guard lock(shard.mutex);
  const bool was_counted = node->references_ > 0;
  node->references_ -= std::min(n, node->references_);
  if (node->references_ > 0) return;
  if (was_counted) counted_.fetch_sub(1);
  if (!is_removed) forgotten_.fetch_add(1);  // a removal counts as a change of its directory
  const auto found = shard.nodes.find(node->id());
  if (found == shard.nodes.end() || (found->second.held && found->second.held.get() != node)) return;
  last = std::move(found->second.held);
  if (found->second.node.use_count() == 1) shard.nodes.erase(found);  // nobody can lock the weak reference meanwhile
}

bool NodeTable::is_counted(const Node& node) const {
  const Shard& shard = this->shard(node.id());
  std::lock_guard lock(shard.mutex);
  return node.references_ > 0;
}

size_t NodeTable::size() const {
  size_t count = 0;
  for (const Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    count += static_cast<size_t>(std::count_if(shard.nodes.begin(), shard.nodes.end(),
                                               [](const auto& entry) { return !entry.second.node.expired(); }));
  }
  return count;
}

std::vector<NodePtr> NodeTable::some_counted_files(size_t max) const {
  std::vector<NodePtr> files;
  for (const Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (const auto& [id, entry] : shard.nodes) {
      if (files.size() == max) return files;
      if (entry.held && !entry.held->is_directory()) files.push_back(entry.held);
    }
  }
  return files;
}

// Each shard has its part of them, for ids are random.
void NodeTable::for_oldest_counted(size_t max, int64_t (*time_of)(const Node&),
                                   const std::function<void(std::vector<NodePtr>)>& visit) {
  using Told = std::pair<int64_t, NodePtr>;
  for (Shard& shard : shards_) {
    std::vector<Told> known;
    {
      std::lock_guard lock(shard.mutex);
      for (const auto& [id, entry] : shard.nodes)
        if (entry.held) known.emplace_back(time_of(*entry.held), entry.held);
    }
    if (known.size() <= max / kShards) continue;
    const auto rest = known.end() - static_cast<std::ptrdiff_t>(max / kShards);
    std::ranges::nth_element(known, rest, {}, &Told::first);
    std::vector<NodePtr> oldest;
    for (auto each = known.begin(); each != rest; ++each) oldest.push_back(std::move(each->second));
    known.clear();
    visit(std::move(oldest));
  }
}

void NodeTable::for_each(const std::function<void(const NodePtr&)>& visit) {
  std::vector<NodePtr> nodes;
  for (Shard& shard : shards_) {
    {
      std::lock_guard lock(shard.mutex);
      for (const auto& [id, entry] : shard.nodes)
        if (NodePtr node = entry.node.lock()) nodes.push_back(std::move(node));
    }
    for (const NodePtr& node : nodes) visit(node);
    nodes.clear();
  }
}

}  // namespace voldfs::dht
