#pragma once

#include <map>

#include "dht/map/replica_shape.h"
#include "mgmt/state/commands.h"

// The steps that several commands on volumes share.
namespace voldfs::mgmt {

Explained<VolumePtr> volume_at(const ClusterState& state, const std::string& name);

// Replaces the volume by a changed copy whose map has a new version.
void publish(ClusterState& state, Volume volume);

// For a command of this format. Its `voters` have confirmed that they know the format; this fails if another node
// has joined since. From now on no older node is admitted.
Explained<void> require_format(ClusterState& state, const std::vector<uint64_t>& voters, uint32_t format);

// A voldmgmt from before this format would refuse the map, or drop a part of it. 0: every one reads it.
uint32_t format_of_map(const dht::VolumeMap& map);

Explained<dht::ReplicaShape> shape_at(const auto& command) {
  return dht::ReplicaShape::from_counts(*command.replica, command.arbiter.value_or(0));
}

// Writes the node, host and port of the instance into the map that it is from.
void set_address(dht::VolumeMap& map, const BrickInstance& instance);

// Leaves the brick without replicas and without an owner.
void forget_instances(Volume& volume, dht::BrickEntry& brick);

// A copy of the volume of a command of this format.
Explained<Volume> volume_to_change(ClusterState& state, const VolumeChange& command, uint32_t format = kFormatOfGrowth);

// Ends the running task. `completed`: the movers of all bricks have reported it complete.
void end_task(Volume& volume, bool completed);

// Whether the command's `completed` names the volume's task.
bool reports_completion(const Volume& volume, const VolumeChange& command);

// Fails while a task runs. But it ends a rebalance if the command reports its completion.
Explained<void> require_no_task(Volume& volume, const VolumeChange& command);

// Appends a layout of the active bricks with their present weights. A brick keeps the id that it hashes with.
// `successors` maps the ordinal of a new brick to that of the brick whose id it takes.
Explained<void> append_layout(dht::VolumeMap& map, const std::map<uint16_t, uint16_t>& successors = {});

// If the root's home is leaving, names a brick that stays. Both bricks must have been made: a new brick takes itself
// for the root's home if the map says so. Returns whether the map has changed.
bool move_root_home(Volume& volume);

}  // namespace voldfs::mgmt
