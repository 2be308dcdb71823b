#include "mgmt/api/primary_order.h"

#include <algorithm>
#include <map>
#include <span>
#include <string>

namespace voldfs::mgmt {

void order_by_primaries(const ClusterState& state, std::string_view own_volume, const dht::ReplicaShape& shape,
                        Json& places) {
  std::map<std::string, size_t> primaries;  // by the peer's id
  for (const auto& [name, volume] : state.volumes) {
    if (name == own_volume) continue;
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      if (brick.replicas.empty() || brick.state != dht::BrickState::kActive) continue;
      const auto owner = volume->owners.find(brick.replicas.front().id);
      if (owner != volume->owners.end()) ++primaries[owner->second.uuid()];
    }
  }
  const auto load = [&](const Json& place) { return primaries[place.at("peer").get<std::string>()]; };
  const std::span all(places.get_ref<Json::array_t&>());
  for (size_t first = 0; first < all.size(); first += shape.size())
    std::ranges::stable_sort(all.subspan(first, shape.data), {}, load);
}

}  // namespace voldfs::mgmt
