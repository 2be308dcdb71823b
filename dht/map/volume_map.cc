#include "dht/map/volume_map.h"

#include <algorithm>

namespace voldfs::dht {

void BrickEntry::set_replicas(std::vector<ReplicaEntry> entries) {
  replicas = std::move(entries);
  if (replicas.empty()) return;
  const ReplicaEntry& first = replicas.front();
  node = first.node;
  host = first.host;
  port = first.port;
  unix_socket = first.unix_socket;
  path = first.path;
}

std::vector<ReplicaEntry> BrickEntry::members() const {
  if (!replicas.empty()) return replicas;
  return {{id, node, host, port, unix_socket, path}};
}

bool VolumeMap::is_replicated() const {
  return std::ranges::any_of(bricks, [](const BrickEntry& brick) { return !brick.replicas.empty(); });
}

const BrickEntry* VolumeMap::brick(uint16_t ordinal) const {
  const auto found = std::find_if(bricks.begin(), bricks.end(), [&](const auto& b) { return b.ordinal == ordinal; });
  return found != bricks.end() ? &*found : nullptr;
}

const BrickEntry* VolumeMap::brick(const Id& id) const {
  const auto found = std::find_if(bricks.begin(), bricks.end(), [&](const auto& b) { return b.id == id; });
  return found != bricks.end() ? &*found : nullptr;
}

const Layout* VolumeMap::layout(uint32_t epoch) const {
  const uint32_t wanted = std::max(epoch, uint32_t{1});
  const auto found =
      std::find_if(layouts.begin(), layouts.end(), [&](const Layout& layout) { return layout.epoch() == wanted; });
  return found != layouts.end() ? &*found : nullptr;
}

const Layout& VolumeMap::newest_layout() const { return layouts.back(); }

MapAge VolumeMap::age() const {
  MapAge age{volume, incarnation, ancestors, version};
  if (!parent_incarnation.is_none()) age.ancestors.insert(age.ancestors.begin(), parent_incarnation);
  return age;
}

}  // namespace voldfs::dht
