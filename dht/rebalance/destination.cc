#include "dht/rebalance/destination.h"

#include <algorithm>

namespace voldfs::dht {
namespace {

struct Weights {
  uint64_t base = 0, now = 0;
};

// A brick that replaces another hashes with that one's id, and has not grown by it.
Weights weights_of(const Layout& base, const Layout& now, SubvolumeId brick) {
  const auto target = std::ranges::find(now.targets(), brick, &Target::ordinal);
  if (target == now.targets().end()) return {};
  const auto before = std::ranges::find(base.targets(), target->brick, &Target::brick);
  return {before == base.targets().end() ? 0 : before->weight, target->weight};
}

}  // namespace

bool moves_to_authority(const VolumeMap& map, SubvolumeId source, SubvolumeId authority) {
  if (!map.task || map.task->kind == TaskKind::kFixLayout || source == authority) return false;
  const Layout& now = map.newest_layout();
  const Layout& base = *map.layout(map.task->base_epoch);
  const Weights from = weights_of(base, now, source), to = weights_of(base, now, authority);
  // Between two bricks that are newer than the base, names may have gone either way.
  if (map.task->force || from.now == 0 || (from.base == 0 && to.base == 0)) return true;
  return to.now * from.base > from.now * to.base;
}

std::vector<SubvolumeId> destinations(const VolumeMap& map, SubvolumeId source, const Id& dir, std::string_view name) {
  const Layout& layout = map.newest_layout();
  if (map.brick(source)->state != BrickState::kActive) return layout.rank(dir, name, layout.targets().size());
  const SubvolumeId authority = layout.place(dir, name);
  return moves_to_authority(map, source, authority) ? std::vector{authority} : std::vector<SubvolumeId>();
}

}  // namespace voldfs::dht
