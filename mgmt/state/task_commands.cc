#include <algorithm>
#include <set>

#include "mgmt/state/brick_places.h"
#include "mgmt/state/cluster_commands.h"
#include "mgmt/state/volume_edits.h"

// The commands that give the movers a task, or end it (docs/design/management.md). All have {volume, volume_id,
// voters}. "task" is the id for a new task. "completed" is the id of a task that all movers have reported complete.
// "leaving" has the ids of bricks. A stand-in is {id, generation, peer, path, unix_socket?}, with the id and the
// present generation of the lost brick.
namespace voldfs::mgmt {

namespace {

using dht::BrickState;
using dht::TaskKind;

Explained<Volume> started_volume(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command);
  if (!volume || volume->map.started) return volume;
  const std::string& name = volume->map.name;
  return explain("Volume " + name + " is not started, and its bricks do the work: voldctl volume start " + name + ".");
}

Explained<dht::BrickEntry*> brick_of(Volume& volume, const Json& id) {
  const auto brick =
      std::ranges::find(volume.map.bricks, Id::parse(id.get<std::string>()).value_or(Id{}), &dht::BrickEntry::id);
  if (brick == volume.map.bricks.end() || is_gone(*brick))
    return explain("Volume " + volume.map.name + " has no such brick.");
  return &*brick;
}

bool is_removing(const Volume& volume) {
  return volume.map.has_running_task() && volume.map.task->kind == TaskKind::kRemoveBrick;
}

// An id that is malformed becomes none, which the map refuses.
Id new_task_id(const Json& command) { return Id::parse(command.at("task").get<std::string>()).value_or(Id{}); }

void begin_task(Volume& volume, TaskKind kind, const Json& command) {
  dht::Task task;
  task.id = new_task_id(command);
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

Explained<void> mark_leaving(Volume& volume, const Json& ids) {
  if (!ids.is_array() || ids.empty()) return explain("No brick was given.");
  for (const Json& id : ids) {
    const auto brick = brick_of(volume, id);
    if (!brick) return explain(brick.error());
    if (is_leaving(**brick)) return explain("Brick " + name_of(**brick) + " was named twice.");
    (*brick)->state = BrickState::kLeaving;
  }
  const auto stays = [](const dht::BrickEntry& brick) { return brick.state == BrickState::kActive; };
  if (std::ranges::any_of(volume.map.bricks, stays)) return {};
  return explain("The last brick of volume " + volume.map.name +
                 " cannot be removed. Add another one first, or delete the volume.");
}

Explained<void> begin_removal(Volume& volume, const Json& command, const std::map<uint16_t, uint16_t>& successors) {
  if (auto marked = mark_leaving(volume, command.at("leaving")); !marked) return marked;
  if (auto appended = append_layout(volume.map, successors); !appended) return appended;
  begin_task(volume, TaskKind::kRemoveBrick, command);
  return {};
}

// Fails unless `ids` are exactly the bricks of the running removal.
Explained<void> check_removal_of(Volume& volume, const Json& ids) {
  const std::string& name = volume.map.name;
  if (!is_removing(volume)) return explain("No brick is leaving volume " + name + ": remove-brick is not started.");
  std::set<Id> named, leaving;
  for (const Json& id : ids) {
    const auto brick = brick_of(volume, id);
    if (!brick) return explain(brick.error());
    named.insert((*brick)->id);
  }
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (is_leaving(brick)) leaving.insert(brick.id);
  }
  if (named == leaving) return {};
  return explain("Name exactly the bricks that are leaving volume " + name + ": " + leaving_names(volume.map) + ".");
}

// Moves each lost brick to the empty directory of its stand-in. Returns their former names.
Explained<Json> put_stand_ins(const ClusterState& state, Volume& volume, const Json& command) {
  const Json& stand_ins = command.at("bricks");
  if (!stand_ins.is_array() || stand_ins.empty()) return explain("No brick was given.");
  // A new disk may be mounted where the lost one was.
  const Id vacated = Id::parse(stand_ins.front().at("id").get<std::string>()).value_or(Id{});
  Taken taken(state, command.value("busy", Json::object()), vacated);
  Json lost = Json::array();
  for (const Json& stand_in : stand_ins) {
    const auto brick = brick_of(volume, stand_in.at("id"));
    if (!brick) return explain(brick.error());
    if (stand_in.at("generation") != (*brick)->generation)
      return explain("Brick " + name_of(**brick) + " was named twice, or has been replaced meanwhile.");
    if (!(*brick)->replicas.empty() && !is_leaving(**brick))
      return explain("Brick " + name_of(**brick) + " is a replica, which volume-replace-replica replaces.");
    lost.push_back(name_of(**brick));
    forget_instances(volume, **brick);  // the stand-in of a whole set is a plain brick
    ++(*brick)->generation;
    if (auto placed = place_brick(state, taken, volume, **brick, stand_in); !placed) return explain(placed.error());
  }
  // What the movers have reported does not cover what the scrub is about to rebuild.
  if (volume.map.has_running_task()) volume.map.task->id = new_task_id(command);
  return lost;
}

}  // namespace

// {task, completed?, fix_layout?, force?}
Explained<Json> TaskCommands::rebalance_start(ClusterState& state, const Json& command) {
  auto volume = started_volume(state, command);
  if (!volume) return explain(volume.error());
  if (auto idle = require_no_task(*volume, command); !idle) return explain(idle.error());
  const bool fix_layout = command.value("fix_layout", false), force = command.value("force", false);
  if (fix_layout && force) return explain("fix-layout moves no files, so it takes no `force`.");
  begin_task(*volume, fix_layout ? TaskKind::kFixLayout : TaskKind::kRebalance, command);
  volume->map.task->force = force;
  return publish_task(state, std::move(*volume));
}

// {completed?}
Explained<Json> TaskCommands::rebalance_stop(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command);
  if (!volume) return explain(volume.error());
  if (is_removing(*volume)) return explain(require_no_task(*volume, command).error());
  if (!volume->map.has_running_task()) return explain("No rebalance of volume " + volume->map.name + " is running.");
  end_task(*volume, reports_completion(*volume, command));
  return publish_task(state, std::move(*volume));
}

// {task, completed?, leaving}
Explained<Json> TaskCommands::remove_brick_start(ClusterState& state, const Json& command) {
  auto volume = started_volume(state, command);
  if (!volume) return explain(volume.error());
  if (auto idle = require_no_task(*volume, command); !idle) return explain(idle.error());
  if (auto begun = begin_removal(*volume, command, {}); !begun) return explain(begun.error());
  move_root_home(*volume);
  return publish_task(state, std::move(*volume));
}

// {task, completed?, leaving, bricks, busy?}: `bricks` are the stand-ins of `leaving`. Bricks that have died while they
// were leaving stay part of that removal.
Explained<Json> TaskCommands::remove_brick_force(ClusterState& state, const Json& command) {
  auto volume = started_volume(state, command);
  if (!volume) return explain(volume.error());
  const auto was_leaving = [&](const Json& id) {
    const auto brick = brick_of(*volume, id);
    return brick && is_leaving(**brick);
  };
  const Json& leaving = command.at("leaving");
  const bool continues = is_removing(*volume) && std::all_of(leaving.begin(), leaving.end(), was_leaving);
  if (!continues) {
    if (auto idle = require_no_task(*volume, command); !idle) return explain(idle.error());
    if (auto begun = begin_removal(*volume, command, {}); !begun) return explain(begun.error());
  }
  // Other leaving bricks were to wait for the user's commit.
  if (static_cast<size_t>(std::ranges::count_if(volume->map.bricks, is_leaving)) == leaving.size())
    volume->task_notes.auto_commit = true;
  auto lost = put_stand_ins(state, *volume, command);
  if (!lost) return lost;
  Json result = publish_task(state, std::move(*volume));
  result["lost"] = *lost;
  return result;
}

// {leaving}
Explained<Json> TaskCommands::remove_brick_stop(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command);
  if (!volume) return explain(volume.error());
  if (auto named = check_removal_of(*volume, command.at("leaving")); !named) return explain(named.error());
  Json result = describe_task(*volume);
  const dht::ReplicaShape shape = dht::ReplicaShape::of(volume->map);
  for (dht::BrickEntry& brick : volume->map.bricks) {
    if (is_leaving(brick) && dht::ReplicaShape::of(brick) != shape)
      return explain("The stand-in " + name_of(brick) + " has no replicas, so it cannot stay. Let the removal finish.");
    if (is_leaving(brick)) brick.state = BrickState::kActive;
  }
  if (auto appended = append_layout(volume->map); !appended) return explain(appended.error());
  end_task(*volume, false);
  publish(state, std::move(*volume));
  return result;
}

// {leaving, completed}
Explained<Json> TaskCommands::remove_brick_commit(ClusterState& state, const Json& command) {
  auto volume = started_volume(state, command);
  if (!volume) return explain(volume.error());
  if (auto named = check_removal_of(*volume, command.at("leaving")); !named) return explain(named.error());
  if (!reports_completion(*volume, command) || is_leaving(*volume->map.brick(volume->map.root_home)))
    return explain("The removal is not complete: voldctl volume rebalance " + volume->map.name + " status.");
  Json result = describe_task(*volume);
  for (dht::BrickEntry& brick : volume->map.bricks) {
    if (!is_leaving(brick)) continue;
    brick.state = BrickState::kGone;
    forget_instances(*volume, brick);
  }
  end_task(*volume, true);
  publish(state, std::move(*volume));
  return result;
}

// {task, completed?, leaving: [OLD], bricks: [NEW], busy?, auto_commit?}: NEW as in volume-create.
Explained<Json> TaskCommands::replace_brick_start(ClusterState& state, const Json& command) {
  auto volume = started_volume(state, command);
  if (!volume) return explain(volume.error());
  if (auto idle = require_no_task(*volume, command); !idle) return explain(idle.error());
  if (volume->map.is_replicated())
    return explain("Volume " + volume->map.name + " has replicas, which volume-replace-replica replaces.");
  if (command.at("leaving").size() != 1 || command.at("bricks").size() != 1)
    return explain("One brick is replaced by one.");
  if (volume->map.bricks.back().ordinal >= kBricksPerVolumeMax)
    return explain("A volume has at most " + std::to_string(kBricksPerVolumeMax) +
                   " bricks, also counting removed ones.");
  Taken taken(state, command.value("busy", Json::object()));
  if (auto added = add_brick(state, taken, *volume, command.at("bricks").at(0)); !added) return explain(added.error());
  const auto old = brick_of(*volume, command.at("leaving").at(0));
  if (!old) return explain(old.error());
  dht::BrickEntry& successor = volume->map.bricks.back();
  successor.weight = (*old)->weight;
  if (auto begun = begin_removal(*volume, command, {{successor.ordinal, (*old)->ordinal}}); !begun)
    return explain(begun.error());
  volume->task_notes.auto_commit = command.value("auto_commit", false);
  move_root_home(*volume);
  return publish_task(state, std::move(*volume));
}

// {task, bricks: [STAND_IN], busy?}: adds no layout, so it is also allowed while a task runs.
Explained<Json> TaskCommands::replace_brick_force(ClusterState& state, const Json& command) {
  auto volume = started_volume(state, command);
  if (!volume) return explain(volume.error());
  auto lost = put_stand_ins(state, *volume, command);
  if (!lost) return lost;
  publish(state, std::move(*volume));
  return Json{{"lost", *lost}};
}

}  // namespace voldfs::mgmt
