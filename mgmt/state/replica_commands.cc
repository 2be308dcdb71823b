#include <fmt/format.h>

#include <algorithm>

#include "mgmt/state/brick_places.h"
#include "mgmt/state/commands.h"
#include "mgmt/state/interim_replica.h"
#include "mgmt/state/volume_edits.h"

// The commands that change which replicas a brick has (docs/design/management.md). They only edit the map; each set's
// primary does the rest.
namespace voldfs::mgmt {

namespace {

using dht::ReplicaShape;

// The proposer has asked the replicas whether the change is safe. Their answers hold only for the map that it saw.
Explained<Volume> volume_as_planned(ClusterState& state, const auto& command) {
  auto volume = volume_to_change(state, command, kFormatOfReplicas);
  if (!volume || command.map_version == volume->map.version) return volume;
  return explain("Nothing was changed: volume " + volume->map.name +
                 " was modified in the meantime. Run the command again.");
}

struct ReplicaInMap {
  dht::BrickEntry& brick;
  std::vector<ReplicaEntry>::iterator replica;
};

Explained<ReplicaInMap> find_replica(Volume& volume, const Id& id) {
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

Explained<void> require_steady_sets(Volume& volume, const VolumeChange& command) {
  const std::string& name = volume.map.name;
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (std::ranges::any_of(brick.replicas, &ReplicaEntry::is_leaving))
      return explain(fmt::format(
          "Replicas are still being removed from volume {0}. Wait until this has finished. To check, run: voldctl "
          "volume status {0}.",
          name));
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

Explained<Json> AddReplicas::apply(ClusterState& state) const {
  auto target = volume_as_planned(state, *this);
  if (!target) return explain(target.error());
  if (auto steady = require_steady_sets(*target, *this); !steady) return explain(steady.error());
  const auto wanted = shape_at(*this);
  if (!wanted) return explain(wanted.error());
  const ReplicaShape present = ReplicaShape::of(target->map);
  if (wanted->size() <= present.size())
    return explain(
        fmt::format("Volume {} is {}, and cannot grow to {}. First remove one replica from each replica set with "
                    "remove-brick.",
                    target->map.name, present.text(), wanted->text()));
  const size_t each = wanted->size() - present.size();
  const size_t sets =
      target->map.bricks.size() - static_cast<size_t>(std::ranges::count_if(target->map.bricks, is_gone));
  if (bricks.size() != sets * each)
    return explain(fmt::format(
        "For {}, volume {} requires {} more per replica set, so the number of new bricks must be {}, not {}.",
        wanted->text(), target->map.name, each, sets * each, bricks.size()));
  Taken taken(state, busy.value_or({}));
  size_t next = 0;
  for (dht::BrickEntry& brick : target->map.bricks) {
    if (is_gone(brick)) continue;
    if (brick.replicas.empty()) make_founder(*target, brick);
    while (brick.replicas.size() < wanted->size()) {
      auto added = place_replica(state, taken, *target, bricks.at(next++));
      if (!added) return explain(added.error());
      added->is_witness = brick.replicas.size() >= wanted->data;
      brick.replicas.push_back(std::move(*added));
    }
    finish_set(brick);
  }
  dht::spread_primaries(target->map);
  publish(state, std::move(*target));
  return Json::object();
}

Explained<Json> RemoveReplicas::apply(ClusterState& state) const {
  auto target = volume_as_planned(state, *this);
  if (!target) return explain(target.error());
  if (auto steady = require_steady_sets(*target, *this); !steady) return explain(steady.error());
  const auto wanted = shape_at(*this);
  if (!wanted) return explain(wanted.error());
  const ReplicaShape present = ReplicaShape::of(target->map);
  if (wanted->size() >= present.size())
    return explain(
        fmt::format("Volume {} is {}, and cannot shrink to {}.", target->map.name, present.text(), wanted->text()));
  Json names = Json::array();
  for (const Id& id : leaving) {
    const auto found = find_replica(*target, id);
    if (!found) return explain(found.error());
    if (found->replica->is_leaving) return explain("Brick " + name_of(*found->replica) + " was specified twice.");
    found->replica->is_leaving = true;
    names.push_back(name_of(*found->replica));
  }
  for (dht::BrickEntry& brick : target->map.bricks) {
    if (is_gone(brick)) continue;
    if (ReplicaShape::of(brick) != *wanted)
      return explain(fmt::format(
          "For {}, specify {} of the bricks of each replica set{}. To list the sets, run: voldctl volume info {}.",
          wanted->text(), present.size() - wanted->size(), present.witnesses == 0 ? "" : ", including its arbiter",
          target->map.name));
    finish_set(brick);
  }
  dht::spread_primaries(target->map);
  publish(state, std::move(*target));
  return Json{{"leaving", std::move(names)}};
}

// A dead replica goes at once, so that its directory and its node are free.
// It adds no layout, so it is also allowed while a task runs.
Explained<Json> ReplaceReplica::apply(ClusterState& state) const {
  auto target = volume_as_planned(state, *this);
  if (!target) return explain(target.error());
  const auto found = find_replica(*target, old);
  if (!found) return explain(found.error());
  ReplicaEntry former = *found->replica;
  if (bricks.size() != 1) return explain("Specify exactly one old brick and one new brick.");
  if (former.is_leaving) return explain("Brick " + name_of(former) + " is already being removed.");
  if (!dead && found->brick.replicas.size() >= kReplicasMax)
    return explain("Too many replicas are being removed from this replica set. Wait until they have been removed.");
  BusyPorts ports = busy.value_or({});
  ports[target->owners.at(former.id).uuid()].push_back(former.port);  // a process that hangs on its disk may keep it
  Taken taken(state, ports, dead ? former.id : Id{});
  auto successor = place_replica(state, taken, *target, bricks.at(0));
  if (!successor) return explain(successor.error());
  successor->is_witness = former.is_witness;
  *found->replica = std::move(*successor);
  former.is_leaving = true;
  if (dead) target->forget(former.id);
  else found->brick.replicas.push_back(former);
  finish_set(found->brick);
  publish(state, std::move(*target));
  return Json{{dead ? "lost" : "leaving", Json::array({name_of(former)})}};
}

void ReplaceReplica::describe(const ClusterState& /*before*/, Json& event) const {
  if (port_kept_by(bricks.front().id)) event = nullptr;  // users do not hear of an interim replica
}

// The set's view has none of its leaving replicas any more. A set of one becomes a plain brick.
Explained<Json> DropReplicas::apply(ClusterState& state) const {
  auto target = volume_as_planned(state, *this);
  if (!target) return explain(target.error());
  const auto set = std::ranges::find(target->map.bricks, brick, &dht::BrickEntry::id);
  if (set == target->map.bricks.end()) return explain("Volume " + target->map.name + " has no such brick.");
  Json names = Json::array();
  for (const ReplicaEntry& replica : set->replicas) {
    if (!replica.is_leaving) continue;
    names.push_back(name_of(replica));
    target->forget(replica.id);
  }
  if (names.empty()) return done(true);
  std::erase_if(set->replicas, [](const ReplicaEntry& replica) { return replica.is_leaving; });
  finish_set(*set);
  if (set->replicas.size() == 1) make_plain(*target, *set);
  publish(state, std::move(*target));
  return Json{{"leaving", std::move(names)}};
}

Explained<Json> SetReplicaOffline::apply(ClusterState& state) const {
  auto target = volume_as_planned(state, *this);
  if (!target) return explain(target.error());
  const auto found = find_replica(*target, old);
  if (!found) return explain(found.error());
  if (offline == target->offline.contains(old)) return done(true);
  if (offline) target->offline.insert(old);
  else target->offline.erase(old);
  publish(state, std::move(*target));
  return Json::object();
}

}  // namespace voldfs::mgmt
