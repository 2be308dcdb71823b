#include "dht/rebalance/destination.h"

namespace voldfs::dht {
namespace {

uint64_t weight_in(const Layout& layout, SubvolumeId brick) {
  for (const Target& target : layout.targets())
    if (target.ordinal == brick) return target.weight;
  return 0;
}

}  // namespace

bool moves_to_authority(const VolumeMap& map, SubvolumeId source, SubvolumeId authority) {
  if (!map.task || map.task->kind == TaskKind::kFixLayout || source == authority) return false;
  const Layout& now = map.newest_layout();
  const Layout& base = *map.layout(map.task->base_epoch);
  // Between two bricks that are newer than the base, names may have gone either way.
  const bool are_both_new = weight_in(base, source) == 0 && weight_in(base, authority) == 0;
  if (map.task->force || weight_in(now, source) == 0 || are_both_new) return true;
  return weight_in(now, authority) * weight_in(base, source) > weight_in(now, source) * weight_in(base, authority);
}

std::vector<SubvolumeId> destinations(const VolumeMap& map, SubvolumeId source, const Id& dir, std::string_view name) {
  const Layout& layout = map.newest_layout();
  if (map.brick(source)->state != BrickState::kActive) return layout.rank(dir, name, layout.targets().size());
  const SubvolumeId authority = layout.place(dir, name);
  return moves_to_authority(map, source, authority) ? std::vector{authority} : std::vector<SubvolumeId>();
}

}  // namespace voldfs::dht
