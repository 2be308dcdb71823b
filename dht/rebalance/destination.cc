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

// The id that the brick has hashed with last. None: it is in no layout.
Id hashing_id(const VolumeMap& map, SubvolumeId brick) {
  Id id;
  for (const Layout& layout : map.layouts) {
    const auto target = std::ranges::find(layout.targets(), brick, &Target::ordinal);
    if (target != layout.targets().end()) id = target->brick;
  }
  return id;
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

std::vector<SubvolumeId> destinations_of_linked(const VolumeMap& map, SubvolumeId source, const Id& file) {
  const Layout& layout = map.newest_layout();
  if (map.brick(source)->state != BrickState::kActive) {
    std::vector<SubvolumeId> bricks = layout.rank(file, "", layout.targets().size());
    const auto successor = std::ranges::find(layout.targets(), hashing_id(map, source), &Target::brick);
    if (successor != layout.targets().end())
      std::stable_partition(bricks.begin(), bricks.end(),
                            [&](SubvolumeId brick) { return brick == successor->ordinal; });
    return bricks;
  }
  // The file was made where its first name hashed, whatever its id. If such files moved only towards a brick that has
  // grown, that brick would get its whole share on top of what it has.
  const SubvolumeId place = layout.place(file, "");
  const bool moves = moves_to_authority(map, source, place) || moves_to_authority(map, place, source);
  return moves ? std::vector{place} : std::vector<SubvolumeId>();
}

}  // namespace voldfs::dht
