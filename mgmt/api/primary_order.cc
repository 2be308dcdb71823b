#include "mgmt/api/primary_order.h"

#include <algorithm>
#include <map>
#include <string>

namespace voldfs::mgmt {

void order_by_primaries(const ClusterState& state, std::string_view own_volume, const dht::ReplicaShape& shape,
                        std::span<NewBrick> places) {
  std::map<Id, size_t> primaries;  // by the peer's id
  for (const auto& [name, volume] : state.volumes) {
    if (name == own_volume) continue;
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      if (brick.replicas.empty() || brick.state != dht::BrickState::kActive) continue;
      const auto owner = volume->owners.find(brick.replicas.front().id);
      if (owner != volume->owners.end()) ++primaries[owner->second];
    }
  }
  const auto load = [&](const NewBrick& place) { return primaries[place.peer]; };
  for (size_t first = 0; first < places.size(); first += shape.size())
    std::ranges::stable_sort(places.subspan(first, shape.data), {}, load);
}

}  // namespace voldfs::mgmt
