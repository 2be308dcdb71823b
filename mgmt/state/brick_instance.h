#pragma once

#include <vector>

#include "dht/map/volume_map.h"

namespace voldfs::mgmt {

// What one voldbrick serves: a plain brick, or one replica of a replicated brick. Owners, flag files, units and
// statuses go by instance. For a replica, the id, node, address and path are its own, and `replicas` is empty.
struct BrickInstance : dht::BrickEntry {
  Id brick_id{};
  bool is_replica = false;
  bool is_witness = false;
  bool is_leaving_set = false;

  // The replica that a set begins with has its brick's id. So a plain brick keeps its unit when it gets replicas.
  bool is_founder() const { return is_replica && id == brick_id; }
};

// In the map's order. A gone brick has none.
std::vector<BrickInstance> instances_of(const dht::BrickEntry& brick);
std::vector<BrickInstance> instances_of(const dht::VolumeMap& map);

}  // namespace voldfs::mgmt
