#include <algorithm>
#include <utility>
#include <vector>

#include "dht/node/node.h"

// All nodes of a mount, and which of them are counted.
namespace voldfs::dht {

template <class Key>
NodePtr NodeTable::Shard::find(const Key& key) const {
  if (const auto other = others.find(key); other != others.end())
    if (NodePtr node = other->second.lock()) return node;
  const auto found = counted.find(key);
  return found == counted.end() ? nullptr : *found;
}

NodePtr NodeTable::get(const Id& id, wire::ObjectType type) {
  Shard& shard = this->shard(id);
  std::lock_guard lock(shard.mutex);
  if (shard.others.size() >= shard.sweep_at) {
    std::erase_if(shard.others, [](const auto& entry) { return entry.second.expired(); });
    shard.sweep_at = std::max<size_t>(kSweepMin, 2 * shard.others.size());
  }
  NodePtr node = shard.find(id);
  if (!node || node->type() != type) {  // an id never changes its type; a confused brick may say so
    node = make_(id, type);
    shard.others[id] = node;
  }
  return node;
}

NodePtr NodeTable::find(const Id& id) { return find_by(hash_of(id), id); }
NodePtr NodeTable::find(ByHash id) { return find_by(id.hash, id); }
NodePtr NodeTable::find(ByNumber id) { return find_by(hash_of(id.number), id); }

template <class Key>
NodePtr NodeTable::find_by(size_t hash, const Key& key) {
  Shard& shard = shards_[hash % kShards];
  std::lock_guard lock(shard.mutex);
  return shard.find(key);
}

bool NodeTable::count(const NodePtr& node, uint64_t n) {
  if (n == 0) return false;
  Shard& shard = this->shard(node->id());
  std::lock_guard lock(shard.mutex);
  const auto [held, is_new] = shard.counted.insert(node);
  (*held)->references_ += n;
  if (!is_new) return false;
  counted_.fetch_add(1);
  shard.others.erase(node->id());
  return true;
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
  const auto found = shard.counted.find(node->id());
  if (found == shard.counted.end() || found->get() != node) return;
  last = std::move(shard.counted.extract(found).value());
  if (last.use_count() > 1) shard.others.try_emplace(node->id(), last);  // otherwise nobody can find it meanwhile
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
    count += shard.counted.size();
    for (const auto& [id, node] : shard.others) count += node.expired() ? 0 : 1;
  }
  return count;
}

std::vector<NodePtr> NodeTable::some_counted_files(size_t max) const {
  std::vector<NodePtr> files;
  for (const Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (const NodePtr& node : shard.counted) {
      if (files.size() == max) return files;
      if (!node->is_directory()) files.push_back(node);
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
      for (const NodePtr& node : shard.counted) known.emplace_back(time_of(*node), node);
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
      nodes.assign(shard.counted.begin(), shard.counted.end());
      for (const auto& [id, other] : shard.others)
        if (NodePtr node = other.lock()) nodes.push_back(std::move(node));
    }
    for (const NodePtr& node : nodes) visit(node);
    nodes.clear();
  }
}

}  // namespace voldfs::dht
