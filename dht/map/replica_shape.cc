#include "dht/map/replica_shape.h"

#include <algorithm>
#include <map>

namespace voldfs::dht {

Explained<ReplicaShape> ReplicaShape::from_counts(size_t replica, size_t arbiter) {
  if (arbiter == 0 && replica >= 1 && replica <= 3) return ReplicaShape{replica, 0};
  if (arbiter == 1 && (replica == 2 || replica == 3)) return ReplicaShape{2, 1};
  return explain("A replicated volume must be `replica 3`, `replica 3 arbiter 1` or `replica 2`.");
}

ReplicaShape ReplicaShape::of(const BrickEntry& brick) {
  if (brick.replicas.empty()) return {};
  ReplicaShape shape{0, 0};
  for (const ReplicaEntry& replica : brick.replicas) {
    if (!replica.is_leaving) ++(replica.is_witness ? shape.witnesses : shape.data);
  }
  return shape;
}

ReplicaShape ReplicaShape::of(const VolumeMap& map) {
  const auto active = std::ranges::find(map.bricks, BrickState::kActive, &BrickEntry::state);
  return active == map.bricks.end() ? ReplicaShape{} : of(*active);
}

Explained<void> ReplicaShape::check_count(size_t directories) const {
  if (size() != 0 && directories % size() == 0) return {};
  return explain("With " + text() + ", the number of bricks must be a multiple of " + std::to_string(size()) +
                 ", not " + std::to_string(directories) + ".");
}

std::string ReplicaShape::text() const {
  return "replica " + std::to_string(size()) + (witnesses == 0 ? "" : " arbiter " + std::to_string(witnesses));
}

std::string ReplicaShape::type_text(size_t sets) const {
  if (is_plain()) return "Distribute";
  return sets == 1 ? "Replicate" : "Distributed-Replicate";
}

std::string ReplicaShape::count_text(size_t sets) const {
  if (is_plain()) return std::to_string(sets);
  const std::string set =
      witnesses == 0 ? std::to_string(data) : "(" + std::to_string(data) + " + " + std::to_string(witnesses) + ")";
  return std::to_string(sets) + " x " + set + " = " + std::to_string(sets * size());
}

void spread_primaries(VolumeMap& map, size_t first) {
  std::map<std::string, size_t> primaries;  // by host
  for (size_t i = 0; i < map.bricks.size(); ++i) {
    BrickEntry& brick = map.bricks[i];
    if (brick.replicas.empty() || brick.state != BrickState::kActive) continue;
    if (i >= first) {
      std::vector<ReplicaEntry> replicas = brick.replicas;
      const auto best = std::ranges::min_element(replicas, {}, [&](const ReplicaEntry& replica) {
        return replica.is_witness || replica.is_leaving ? SIZE_MAX : primaries[replica.host];
      });
      std::rotate(replicas.begin(), best, best + 1);
      brick.set_replicas(std::move(replicas));
    }
    ++primaries[brick.host];
  }
}

}  // namespace voldfs::dht
