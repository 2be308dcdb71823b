#include "mgmt/state/volume_edits.h"

#include <algorithm>
#include <set>

#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {

namespace {

// The id with which the brick hashes in the newest layout that has it.
Id hash_id_of(const dht::VolumeMap& map, uint16_t ordinal) {
  for (size_t i = map.layouts.size(); i-- > 0;) {
    const std::vector<dht::Target>& targets = map.layouts[i].targets();
    const auto target = std::ranges::find(targets, ordinal, &dht::Target::ordinal);
    if (target != targets.end()) return target->brick;
  }
  return map.brick(ordinal)->id;
}

}  // namespace

Explained<VolumePtr> volume_at(const ClusterState& state, const std::string& name) {
  VolumePtr volume = state.volume(name);
  if (!volume) return explain(no_volume(name));
  return volume;
}

void publish(ClusterState& state, Volume volume) {
  ++volume.map.version;
  const std::string name = volume.map.name;
  state.volumes[name] = std::make_shared<const Volume>(std::move(volume));
}

Explained<void> require_format(ClusterState& state, const std::vector<uint64_t>& voters, uint32_t format) {
  if (state.commands_format >= format) return {};
  for (const auto& [id, peer] : state.peers) {
    if (!state.retired.contains(peer.voter) && std::ranges::count(voters, peer.voter) == 0)
      return explain("Nothing was changed: peer " + peer.name +
                     " joined the cluster in the meantime. Run the command again.");
  }
  state.commands_format = format;
  return {};
}

uint32_t format_of_map(const dht::VolumeMap& map) {
  if (map.keys.was_ever_used()) return kFormatOfKeys;
  if (kHasSnapshotsOption.in(map.options)) return kFormatOfSnapshots;
  if (map.quotas.nests) return kFormatOfNesting;
  if (map.quotas.was_ever_enabled()) return kFormatOfQuotas;
  uint32_t format = map.task ? kFormatOfGrowth : 0;
  for (const dht::BrickEntry& brick : map.bricks) {
    if (!brick.replicas.empty() || brick.set_version != 0) return kFormatOfReplicas;
    if (brick.generation != 0) format = kFormatOfGrowth;
  }
  return format;
}

void set_address(dht::VolumeMap& map, const BrickInstance& instance) {
  const auto assign = [&](auto& entry) {
    entry.node = instance.node;
    entry.host = instance.host;
    entry.port = instance.port;
  };
  dht::BrickEntry& brick = *std::ranges::find(map.bricks, instance.brick_id, &dht::BrickEntry::id);
  if (!instance.is_replica) return assign(brick);
  assign(*std::ranges::find(brick.replicas, instance.id, &ReplicaEntry::id));
  brick.set_replicas(brick.replicas);
}

void forget_instances(Volume& volume, dht::BrickEntry& brick) {
  for (const ReplicaEntry& member : brick.members()) volume.forget(member.id);
  if (!brick.replicas.empty()) ++brick.set_version;
  brick.replicas.clear();
}

Explained<Volume> volume_to_change(ClusterState& state, const VolumeChange& command, uint32_t format) {
  const auto volume = volume_at(state, command.volume);
  if (!volume) return explain(volume.error());
  if (command.volume_id != (*volume)->map.volume.uuid())
    return explain("Volume " + (*volume)->map.name +
                   " was not changed, because the name now belongs to a different volume.");
  if (auto known = require_format(state, *command.voters, format); !known) return explain(known.error());
  return **volume;
}

void end_task(Volume& volume, bool completed) {
  dht::Task& task = *volume.map.task;
  task.running = false;
  if (completed && task.kind != dht::TaskKind::kFixLayout) task.base_epoch = volume.map.newest_layout().epoch();
  volume.task_notes = {.completed = completed};
}

bool reports_completion(const Volume& volume, const VolumeChange& command) {
  return volume.map.task && command.completed.value_or({}) == volume.map.task->id;
}

Explained<void> require_no_task(Volume& volume, const VolumeChange& command) {
  if (!volume.map.has_running_task()) return {};
  const std::string& name = volume.map.name;
  if (volume.map.task->kind == dht::TaskKind::kRemoveBrick)
    return explain("Bricks are being removed from volume " + name +
                   ". Commit or stop the removal first: voldctl volume remove-brick " + name + " " +
                   leaving_names(volume.map) + " commit|stop.");
  if (!reports_completion(volume, command))
    return explain("A rebalance of volume " + name +
                   " is in progress. Wait for it to finish, or stop it: voldctl volume " + "rebalance " + name +
                   " stop.");
  end_task(volume, true);
  return {};
}

Explained<void> append_layout(dht::VolumeMap& map, const std::map<uint16_t, uint16_t>& successors) {
  // The last one is kept for stopping a removal.
  const bool has_leaving = std::ranges::any_of(map.bricks, is_leaving);
  if (map.layouts.size() + (has_leaving ? 1 : 0) >= kLayoutsPerVolumeMax)
    return explain("Volume " + map.name + " has reached the limit of " + std::to_string(map.layouts.size()) +
                   " layouts, so its bricks and weights cannot be changed again.");
  std::vector<dht::Target> targets;
  std::set<Id> in_use;
  for (const dht::BrickEntry& brick : map.bricks) {
    if (brick.state != dht::BrickState::kActive) continue;
    const auto replaced = successors.find(brick.ordinal);
    const Id id = hash_id_of(map, replaced == successors.end() ? brick.ordinal : replaced->second);
    // After a replacement was stopped, the older brick has its id back.
    targets.push_back({brick.ordinal, in_use.insert(id).second ? id : brick.id, brick.weight});
  }
  if (std::ranges::all_of(targets, [](const dht::Target& target) { return target.weight == 0; }))
    return explain("At least one remaining brick of volume " + map.name + " must have a weight above 0.");
  map.layouts.emplace_back(map.newest_layout().epoch() + 1, dht::HashRule::kXxh3Rendezvous1, std::move(targets));
  return {};
}

bool move_root_home(Volume& volume) {
  const dht::BrickEntry& home = *volume.map.brick(volume.map.root_home);
  if (!is_leaving(home) || !volume.is_made(home)) return false;
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (brick.state != dht::BrickState::kActive || brick.weight == 0 || !volume.is_made(brick)) continue;
    volume.map.root_home = brick.ordinal;
    return true;
  }
  return false;
}

}  // namespace voldfs::mgmt
