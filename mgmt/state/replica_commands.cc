#include <fmt/format.h>

#include <algorithm>

#include "mgmt/state/brick_places.h"
#include "mgmt/state/cluster_commands.h"
#include "mgmt/state/volume_edits.h"

// The commands that change which replicas a brick has (docs/design/management.md). They only edit the map; each set's
// primary does the rest. All have {volume, volume_id, voters, map_version}. A new replica is {id, peer, path,
// unix_socket?}.
namespace voldfs::mgmt {

namespace {

using dht::ReplicaShape;

// The proposer has asked the replicas whether the change is safe. Their answers hold only for the map that it saw.
Explained<Volume> volume_as_planned(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command, kFormatOfReplicas);
  if (!volume || command.at("map_version") == volume->map.version) return volume;
  return explain("Nothing was changed: volume " + volume->map.name + " has changed meanwhile. Give the command again.");
}

struct ReplicaInMap {
  dht::BrickEntry& brick;
  std::vector<ReplicaEntry>::iterator replica;
};

Explained<ReplicaInMap> find_replica(Volume& volume, const Json& text) {
  const Id id = Id::parse(text.get<std::string>()).value_or(Id{});
  for (dht::BrickEntry& brick : volume.map.bricks) {
    const auto found = std::ranges::find(brick.replicas, id, &ReplicaEntry::id);
    if (found != brick.replicas.end()) return ReplicaInMap{brick, found};
  }
  return explain("Volume " + volume.map.name + " has no such replica.");
}

// Call it after every change of a set. Data replicas come first, and leaving ones last.
void finish_set(dht::BrickEntry& brick) {
  std::ranges::stable_sort(brick.replicas, {},
                           [](const ReplicaEntry& each) { return std::pair(each.is_leaving, each.is_witness); });
  brick.set_replicas(brick.replicas);
  ++brick.set_version;
}

Explained<void> require_steady_sets(Volume& volume, const Json& command) {
  const std::string& name = volume.map.name;
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (std::ranges::any_of(brick.replicas, &ReplicaEntry::is_leaving))
      return explain(
          fmt::format("Replicas are still leaving volume {0}. Wait for that: voldctl volume status {0}.", name));
  }
  return require_no_task(volume, command);
}

void make_founder(Volume& volume, dht::BrickEntry& brick) {
  brick.replicas = brick.members();
  if (volume.ready.contains(brick.id)) volume.converting.insert(brick.id);
}

void make_plain(Volume& volume, dht::BrickEntry& brick) {
  const Id owner = volume.owners.at(brick.replicas.front().id);
  forget_instances(volume, brick);
  volume.owners[brick.id] = owner;
  volume.ready.insert(brick.id);
}

}  // namespace

// {replica, arbiter, bricks, busy?, completed?}: `bricks` has the new replicas of the first set, then of the next.
Explained<Json> ReplicaCommands::add(ClusterState& state, const Json& command) {
  auto volume = volume_as_planned(state, command);
  if (!volume) return explain(volume.error());
  if (auto steady = require_steady_sets(*volume, command); !steady) return explain(steady.error());
  const auto wanted = shape_at(command);
  if (!wanted) return explain(wanted.error());
  const ReplicaShape present = ReplicaShape::of(volume->map);
  if (wanted->size() <= present.size())
    return explain(
        fmt::format("Volume {} is {}, and cannot grow to {}. Take a replica of each set out first, with "
                    "remove-brick.",
                    volume->map.name, present.text(), wanted->text()));
  const Json& places = command.at("bricks");
  const size_t each = wanted->size() - present.size();
  const size_t sets =
      volume->map.bricks.size() - static_cast<size_t>(std::ranges::count_if(volume->map.bricks, is_gone));
  if (places.size() != sets * each)
    return explain(fmt::format("For {}, volume {} needs {} more for each set. Name {} bricks, and not {}.",
                               wanted->text(), volume->map.name, each, sets * each, places.size()));
  Taken taken(state, command.value("busy", Json::object()));
  size_t next = 0;
  for (dht::BrickEntry& brick : volume->map.bricks) {
    if (is_gone(brick)) continue;
    if (brick.replicas.empty()) make_founder(*volume, brick);
    while (brick.replicas.size() < wanted->size()) {
      auto replica = place_replica(state, taken, *volume, places.at(next++));
      if (!replica) return explain(replica.error());
      replica->is_witness = brick.replicas.size() >= wanted->data;
      brick.replicas.push_back(std::move(*replica));
    }
    finish_set(brick);
  }
  dht::spread_primaries(volume->map);
  publish(state, std::move(*volume));
  return Json::object();
}

// {replica, leaving: [ID], completed?}
Explained<Json> ReplicaCommands::remove(ClusterState& state, const Json& command) {
  auto volume = volume_as_planned(state, command);
  if (!volume) return explain(volume.error());
  if (auto steady = require_steady_sets(*volume, command); !steady) return explain(steady.error());
  const auto wanted = shape_at(command);
  if (!wanted) return explain(wanted.error());
  const ReplicaShape present = ReplicaShape::of(volume->map);
  if (wanted->size() >= present.size())
    return explain(
        fmt::format("Volume {} is {}, and cannot shrink to {}.", volume->map.name, present.text(), wanted->text()));
  Json names = Json::array();
  for (const Json& id : command.at("leaving")) {
    const auto found = find_replica(*volume, id);
    if (!found) return explain(found.error());
    if (found->replica->is_leaving) return explain("Brick " + name_of(*found->replica) + " was named twice.");
    found->replica->is_leaving = true;
    names.push_back(name_of(*found->replica));
  }
  for (dht::BrickEntry& brick : volume->map.bricks) {
    if (is_gone(brick)) continue;
    if (ReplicaShape::of(brick) != *wanted)
      return explain(fmt::format("For {}, name {} of each set{}. The sets: voldctl volume info {}.", wanted->text(),
                                 present.size() - wanted->size(),
                                 present.witnesses == 0 ? "" : ", including its arbiter", volume->map.name));
    finish_set(brick);
  }
  dht::spread_primaries(volume->map);
  publish(state, std::move(*volume));
  return Json{{"leaving", std::move(names)}};
}

// {old: ID, bricks: [NEW], dead, busy?}: a dead replica goes at once, so that its directory and its node are free.
// It adds no layout, so it is also allowed while a task runs.
Explained<Json> ReplicaCommands::replace(ClusterState& state, const Json& command) {
  auto volume = volume_as_planned(state, command);
  if (!volume) return explain(volume.error());
  const auto found = find_replica(*volume, command.at("old"));
  if (!found) return explain(found.error());
  ReplicaEntry old = *found->replica;
  const bool is_dead = command.at("dead").get<bool>();
  if (command.at("bricks").size() != 1) return explain("One brick is replaced by one.");
  if (old.is_leaving) return explain("Brick " + name_of(old) + " is leaving already.");
  if (!is_dead && found->brick.replicas.size() >= kReplicasMax)
    return explain("Too many replicas are leaving this set. Wait until they are gone.");
  Json busy = command.value("busy", Json::object());
  busy[volume->owners.at(old.id).uuid()].push_back(old.port);  // a process that hangs on its disk may keep it
  Taken taken(state, busy, is_dead ? old.id : Id{});
  auto successor = place_replica(state, taken, *volume, command.at("bricks").at(0));
  if (!successor) return explain(successor.error());
  successor->is_witness = old.is_witness;
  *found->replica = std::move(*successor);
  old.is_leaving = true;
  if (is_dead) volume->forget(old.id);
  else found->brick.replicas.push_back(old);
  finish_set(found->brick);
  publish(state, std::move(*volume));
  return Json{{is_dead ? "lost" : "leaving", Json::array({name_of(old)})}};
}

// {brick: ID}: the set's view has none of its leaving replicas any more. A set of one becomes a plain brick.
Explained<Json> ReplicaCommands::drop(ClusterState& state, const Json& command) {
  auto volume = volume_as_planned(state, command);
  if (!volume) return explain(volume.error());
  const Id id = Id::parse(command.at("brick").get<std::string>()).value_or(Id{});
  const auto brick = std::ranges::find(volume->map.bricks, id, &dht::BrickEntry::id);
  if (brick == volume->map.bricks.end()) return explain("Volume " + volume->map.name + " has no such brick.");
  Json names = Json::array();
  for (const ReplicaEntry& replica : brick->replicas) {
    if (!replica.is_leaving) continue;
    names.push_back(name_of(replica));
    volume->forget(replica.id);
  }
  if (names.empty()) return done(true);
  std::erase_if(brick->replicas, [](const ReplicaEntry& replica) { return replica.is_leaving; });
  finish_set(*brick);
  if (brick->replicas.size() == 1) make_plain(*volume, *brick);
  publish(state, std::move(*volume));
  return Json{{"leaving", std::move(names)}};
}

// {old: ID, offline}: whether the replica's node is to keep its process stopped.
Explained<Json> ReplicaCommands::set_offline(ClusterState& state, const Json& command) {
  auto volume = volume_as_planned(state, command);
  if (!volume) return explain(volume.error());
  const auto found = find_replica(*volume, command.at("old"));
  if (!found) return explain(found.error());
  const Id id = found->replica->id;
  const bool offline = command.at("offline").get<bool>();
  if (offline == volume->offline.contains(id)) return done(true);
  if (offline) volume->offline.insert(id);
  else volume->offline.erase(id);
  publish(state, std::move(*volume));
  return Json::object();
}

}  // namespace voldfs::mgmt
