#include <algorithm>
#include <set>

#include "mgmt/state/brick_places.h"
#include "mgmt/state/commands.h"
#include "mgmt/state/volume_edits.h"

// The commands that give the movers a task, or end it (docs/design/management.md).
namespace voldfs::mgmt {

namespace {

using dht::BrickState;
using dht::TaskKind;

Explained<Volume> started_volume(ClusterState& state, const VolumeChange& command) {
  auto volume = volume_to_change(state, command);
  if (!volume || volume->map.started) return volume;
  const std::string& name = volume->map.name;
  return explain("Volume " + name +
                 " is not started, and this command requires running bricks. Start it first: voldctl volume start " +
                 name + ".");
}

Explained<dht::BrickEntry*> brick_of(Volume& volume, const Id& id) {
  const auto brick = std::ranges::find(volume.map.bricks, id, &dht::BrickEntry::id);
  if (brick == volume.map.bricks.end() || is_gone(*brick))
    return explain("Volume " + volume.map.name + " has no such brick.");
  return &*brick;
}

bool is_removing(const Volume& volume) {
  return volume.map.has_running_task() && volume.map.task->kind == TaskKind::kRemoveBrick;
}

void begin_task(Volume& volume, TaskKind kind, const Id& id) {
  dht::Task task;
  task.id = id;
  task.kind = kind;
  if (volume.map.task) task.base_epoch = volume.map.task->base_epoch;
  volume.map.task = task;
  volume.task_notes = {};
}

// The result of a command, and the data of its event.
Json describe_task(const Volume& volume) {
  Json result = {{"task", volume.map.task->id.uuid()}, {"kind", to_string(volume.map.task->kind)}};
  for (const BrickInstance& brick : instances_of(volume.map)) {
    if (is_leaving(brick)) result["leaving"].push_back(name_of(brick));
  }
  return result;
}

Json publish_task(ClusterState& state, Volume volume) {
  Json result = describe_task(volume);
  publish(state, std::move(volume));
  return result;
}

Explained<void> mark_leaving(Volume& volume, const std::vector<Id>& ids) {
  if (ids.empty()) return explain("No brick was specified.");
  for (const Id& id : ids) {
    const auto brick = brick_of(volume, id);
    if (!brick) return explain(brick.error());
    if (is_leaving(**brick)) return explain("Brick " + name_of(**brick) + " was specified twice.");
    (*brick)->state = BrickState::kLeaving;
  }
  const auto stays = [](const dht::BrickEntry& brick) { return brick.state == BrickState::kActive; };
  if (std::ranges::any_of(volume.map.bricks, stays)) return {};
  return explain("The last brick of volume " + volume.map.name +
                 " cannot be removed. Add another brick first, or delete the volume.");
}

Explained<void> begin_removal(Volume& volume, const auto& command, const std::map<uint16_t, uint16_t>& successors) {
  if (auto marked = mark_leaving(volume, command.leaving); !marked) return marked;
  if (auto appended = append_layout(volume.map, successors); !appended) return appended;
  begin_task(volume, TaskKind::kRemoveBrick, command.task);
  return {};
}

// Fails unless `ids` are exactly the bricks of the running removal.
Explained<void> check_removal_of(Volume& volume, const std::vector<Id>& ids) {
  const std::string& name = volume.map.name;
  if (!is_removing(volume))
    return explain("No brick is being removed from volume " + name + ": remove-brick is not started.");
  std::set<Id> named, leaving;
  for (const Id& id : ids) {
    const auto brick = brick_of(volume, id);
    if (!brick) return explain(brick.error());
    named.insert((*brick)->id);
  }
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (is_leaving(brick)) leaving.insert(brick.id);
  }
  if (named == leaving) return {};
  return explain("Specify exactly the bricks that are being removed from volume " + name + ": " +
                 leaving_names(volume.map) + ".");
}

// Moves each lost brick to the empty directory of its stand-in. Returns their former names.
Explained<Json> put_stand_ins(const ClusterState& state, Volume& volume, const Placement& command, const Id& task) {
  if (command.bricks.empty()) return explain("No brick was specified.");
  // A new disk may be mounted where the lost one was.
  Taken taken(state, command.busy.value_or({}), command.bricks.front().id);
  Json lost = Json::array();
  for (const NewBrick& stand_in : command.bricks) {
    const auto brick = brick_of(volume, stand_in.id);
    if (!brick) return explain(brick.error());
    if (*stand_in.generation != (*brick)->generation)
      return explain("Brick " + name_of(**brick) + " was specified twice, or has been replaced in the meantime.");
    if (!(*brick)->replicas.empty() && !is_leaving(**brick))
      return explain("Brick " + name_of(**brick) +
                     " is a replica. Use the command volume-replace-replica to replace it.");
    lost.push_back(name_of(**brick));
    forget_instances(volume, **brick);  // the stand-in of a whole set is a plain brick
    ++(*brick)->generation;
    if (auto placed = place_brick(state, taken, volume, **brick, stand_in); !placed) return explain(placed.error());
  }
  // What the movers have reported does not cover what the scrub is about to rebuild.
  if (volume.map.has_running_task()) volume.map.task->id = task;
  return lost;
}

}  // namespace

Explained<Json> RebalanceStart::apply(ClusterState& state) const {
  auto target = started_volume(state, *this);
  if (!target) return explain(target.error());
  if (auto idle = require_no_task(*target, *this); !idle) return explain(idle.error());
  const bool moves = !fix_layout.value_or(false);
  if (force.value_or(false) && !moves)
    return explain("fix-layout does not move files, so it cannot be combined with `force`.");
  begin_task(*target, moves ? TaskKind::kRebalance : TaskKind::kFixLayout, task);
  target->map.task->force = force.value_or(false);
  return publish_task(state, std::move(*target));
}

Explained<Json> RebalanceStop::apply(ClusterState& state) const {
  auto target = volume_to_change(state, *this);
  if (!target) return explain(target.error());
  if (is_removing(*target)) return explain(require_no_task(*target, *this).error());
  if (!target->map.has_running_task()) return explain("No rebalance of volume " + target->map.name + " is running.");
  end_task(*target, reports_completion(*target, *this));
  return publish_task(state, std::move(*target));
}

Explained<Json> RemoveBrickStart::apply(ClusterState& state) const {
  auto target = started_volume(state, *this);
  if (!target) return explain(target.error());
  if (auto idle = require_no_task(*target, *this); !idle) return explain(idle.error());
  if (auto begun = begin_removal(*target, *this, {}); !begun) return explain(begun.error());
  move_root_home(*target);
  return publish_task(state, std::move(*target));
}

// Bricks that have died while they were leaving stay part of that removal.
Explained<Json> RemoveBrickForce::apply(ClusterState& state) const {
  auto target = started_volume(state, *this);
  if (!target) return explain(target.error());
  const auto was_leaving = [&](const Id& id) {
    const auto brick = brick_of(*target, id);
    return brick && is_leaving(**brick);
  };
  const bool continues = is_removing(*target) && std::all_of(leaving.begin(), leaving.end(), was_leaving);
  if (!continues) {
    if (auto idle = require_no_task(*target, *this); !idle) return explain(idle.error());
    if (auto begun = begin_removal(*target, *this, {}); !begun) return explain(begun.error());
  }
  // Other leaving bricks were to wait for the user's commit.
  if (static_cast<size_t>(std::ranges::count_if(target->map.bricks, is_leaving)) == leaving.size())
    target->task_notes.auto_commit = true;
  auto lost = put_stand_ins(state, *target, *this, task);
  if (!lost) return lost;
  Json result = publish_task(state, std::move(*target));
  result["lost"] = *lost;
  return result;
}

Explained<Json> RemoveBrickStop::apply(ClusterState& state) const {
  auto target = volume_to_change(state, *this);
  if (!target) return explain(target.error());
  if (auto named = check_removal_of(*target, leaving); !named) return explain(named.error());
  Json result = describe_task(*target);
  const dht::ReplicaShape shape = dht::ReplicaShape::of(target->map);
  for (dht::BrickEntry& brick : target->map.bricks) {
    if (is_leaving(brick) && dht::ReplicaShape::of(brick) != shape)
      return explain("The stand-in brick " + name_of(brick) +
                     " has no replicas, so it cannot remain in the volume. Let the removal finish.");
    if (is_leaving(brick)) brick.state = BrickState::kActive;
  }
  if (auto appended = append_layout(target->map); !appended) return explain(appended.error());
  end_task(*target, false);
  publish(state, std::move(*target));
  return result;
}

Explained<Json> RemoveBrickCommit::apply(ClusterState& state) const {
  auto target = started_volume(state, *this);
  if (!target) return explain(target.error());
  if (auto named = check_removal_of(*target, leaving); !named) return explain(named.error());
  if (!reports_completion(*target, *this) || is_leaving(*target->map.brick(target->map.root_home)))
    return explain("The removal is not complete. To check its progress, run: voldctl volume rebalance " +
                   target->map.name + " status.");
  Json result = describe_task(*target);
  for (dht::BrickEntry& brick : target->map.bricks) {
    if (!is_leaving(brick)) continue;
    brick.state = BrickState::kGone;
    forget_instances(*target, brick);
  }
  end_task(*target, true);
  publish(state, std::move(*target));
  return result;
}

Explained<Json> ReplaceBrickStart::apply(ClusterState& state) const {
  auto target = started_volume(state, *this);
  if (!target) return explain(target.error());
  if (auto idle = require_no_task(*target, *this); !idle) return explain(idle.error());
  if (target->map.is_replicated())
    return explain("Volume " + target->map.name +
                   " has replicas. Use the command volume-replace-replica to replace one.");
  if (leaving.size() != 1 || bricks.size() != 1) return explain("Specify exactly one old brick and one new brick.");
  if (target->map.bricks.back().ordinal >= kBricksPerVolumeMax)
    return explain("A volume can have at most " + std::to_string(kBricksPerVolumeMax) +
                   " bricks, including those that have been removed.");
  Taken taken(state, busy.value_or({}));
  if (auto added = add_brick(state, taken, *target, bricks.at(0)); !added) return explain(added.error());
  const auto old = brick_of(*target, leaving.at(0));
  if (!old) return explain(old.error());
  dht::BrickEntry& successor = target->map.bricks.back();
  successor.weight = (*old)->weight;
  if (auto begun = begin_removal(*target, *this, {{successor.ordinal, (*old)->ordinal}}); !begun)
    return explain(begun.error());
  target->task_notes.auto_commit = auto_commit.value_or(false);
  move_root_home(*target);
  return publish_task(state, std::move(*target));
}

// Adds no layout, so it is also allowed while a task runs.
Explained<Json> ReplaceBrickForce::apply(ClusterState& state) const {
  auto target = started_volume(state, *this);
  if (!target) return explain(target.error());
  auto lost = put_stand_ins(state, *target, *this, task);
  if (!lost) return lost;
  publish(state, std::move(*target));
  return Json{{"lost", *lost}};
}

}  // namespace voldfs::mgmt
