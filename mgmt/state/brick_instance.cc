#include "mgmt/state/brick_instance.h"

namespace voldfs::mgmt {

namespace {

void append_instances(const dht::BrickEntry& brick, std::vector<BrickInstance>& instances) {
  if (brick.state == dht::BrickState::kGone) return;
  if (brick.replicas.empty()) instances.push_back({brick, brick.id});
  for (const ReplicaEntry& replica : brick.replicas) {
    BrickInstance instance{brick, brick.id, true, replica.is_witness, replica.is_leaving};
    instance.id = replica.id;
    instance.set_replicas({replica});
    instance.replicas.clear();
    instances.push_back(std::move(instance));
  }
}

}  // namespace

std::vector<BrickInstance> instances_of(const dht::BrickEntry& brick) {
  std::vector<BrickInstance> instances;
  append_instances(brick, instances);
  return instances;
}

std::vector<BrickInstance> instances_of(const dht::VolumeMap& map) {
  std::vector<BrickInstance> instances;
  instances.reserve(map.bricks.size());
  for (const dht::BrickEntry& brick : map.bricks) append_instances(brick, instances);
  return instances;
}

}  // namespace voldfs::mgmt
