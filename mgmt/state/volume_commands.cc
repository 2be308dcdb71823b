#include <algorithm>
#include <utility>

#include "mgmt/state/brick_places.h"
#include "mgmt/state/cluster_commands.h"
#include "mgmt/state/volume_edits.h"

namespace voldfs::mgmt {

namespace {

std::string text_field(const Json& command, const char* key) { return command.at(key).get<std::string>(); }

bool flag(const Json& command, const char* key) { return command.value(key, false); }

Explained<void> check_name(const std::string& name) {
  if (valid_name(name) && name.front() != '_') return {};
  return explain("\"" + name + "\" is not a valid name for a volume: up to " + std::to_string(kNameMax) +
                 " letters, digits, '-', '_' and '.', beginning with a letter or digit.");
}

Explained<void> check_room(const ClusterState& state) {
  if (state.volumes.size() < kVolumesMax) return {};
  return explain("A cluster has at most " + std::to_string(kVolumesMax) +
                 " volumes. Delete one first; or mount directories of one instead: HOST:/VOLUME/DIRECTORY.");
}

Explained<void> check_free(const ClusterState& state, const std::string& name) {
  if (!state.volume(name)) return {};
  return explain("Volume " + name +
                 " already exists. Choose another name, or rename that one first: voldctl volume rename " + name +
                 " NEWNAME.");
}

Explained<dht::ReplicaShape> shape_to_create(ClusterState& state, const Json& command) {
  if (command.at("op") == "volume-create") return dht::ReplicaShape{};
  if (auto known = require_format(state, command, kFormatOfReplicas); !known) return explain(known.error());
  return shape_at(command);
}

}  // namespace

// {volume, volume_id, incarnation, secret, created, bricks: [{id, peer, path, unix_socket?, weight?, disk?}], busy?}
// `disk`, the mount point below which the directory is to be made, is for the brick's node alone (Applier::record_disks()).
// volume-create-replicated also has {replica, arbiter?, voters}, and `bricks` as for add_bricks().
Explained<Json> Commands::volume_create(ClusterState& state, const Json& command) {
  const std::string name = text_field(command, "volume");
  if (auto valid = check_name(name); !valid) return explain(valid.error());
  if (auto free = check_free(state, name); !free) return explain(free.error());
  if (auto room = check_room(state); !room) return explain(room.error());
  Volume volume;
  const auto id = Id::parse(text_field(command, "volume_id"));
  if (!id || id->is_none()) return explain("A volume has an id.");
  for (const auto& [other_name, other] : state.volumes) {
    if (other->map.volume == *id) return explain("Volume " + other_name + " has this id already.");
  }
  volume.map.volume = *id;
  volume.map.name = name;
  volume.map.incarnation = state.incarnation;
  volume.map.parent_incarnation = state.parent_incarnation;
  volume.map.version = 1;
  volume.map.started = false;
  volume.secret = text_field(command, "secret");
  if (volume.secret.size() != 64) return explain("A volume's secret has 64 hexadecimal digits.");
  volume.created = command.at("created").get<int64_t>();
  const Json& bricks = command.at("bricks");
  if (!bricks.is_array() || bricks.empty() || bricks.size() > kBricksPerVolumeMax)
    return explain("A volume has 1 to " + std::to_string(kBricksPerVolumeMax) + " bricks.");
  const auto shape = shape_to_create(state, command);
  if (!shape) return explain(shape.error());
  Taken taken(state, command.value("busy", Json::object()));
  if (auto added = add_bricks(state, taken, volume, bricks, *shape); !added) return explain(added.error());
  std::vector<dht::Target> targets;
  targets.reserve(volume.map.bricks.size());
  for (const dht::BrickEntry& entry : volume.map.bricks) targets.push_back({entry.ordinal, entry.id, entry.weight});
  volume.map.layouts.emplace_back(1, dht::HashRule::kXxh3Rendezvous1, std::move(targets));
  volume.map.root_home = volume.map.bricks.front().ordinal;
  state.volumes[name] = std::make_shared<const Volume>(std::move(volume));
  return Json{{"volume", name}, {"volume_id", id->uuid()}};
}

namespace {

Explained<Json> add_layout(ClusterState& state, Volume volume) {
  if (auto appended = append_layout(volume.map); !appended) return explain(appended.error());
  const uint32_t epoch = volume.map.newest_layout().epoch();
  publish(state, std::move(volume));
  return Json{{"epoch", epoch}};
}

}  // namespace

// {volume, volume_id, voters, completed?, bricks, busy?, replica?, arbiter?}: as in volume-create-replicated.
Explained<Json> Commands::volume_add_brick(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command);
  if (!volume) return explain(volume.error());
  if (auto idle = require_no_task(*volume, command); !idle) return explain(idle.error());
  const Json& bricks = command.at("bricks");
  if (!bricks.is_array() || bricks.empty()) return explain("No brick was given.");
  if (volume->map.bricks.back().ordinal + bricks.size() > kBricksPerVolumeMax)
    return explain("A volume has at most " + std::to_string(kBricksPerVolumeMax) + " bricks.");
  Taken taken(state, command.value("busy", Json::object()));
  const dht::ReplicaShape shape = dht::ReplicaShape::of(volume->map);
  if (command.contains("replica") && shape_at(command) != shape)
    return explain("Nothing was changed: volume " + volume->map.name + " is " + shape.text() + " by now.");
  if (auto added = add_bricks(state, taken, *volume, bricks, shape); !added) return explain(added.error());
  return add_layout(state, std::move(*volume));
}

// {volume, volume_id, voters, completed?, weights: {BRICK_ID: WEIGHT}}: all of them or none.
Explained<Json> Commands::volume_set_weight(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command);
  if (!volume) return explain(volume.error());
  if (auto idle = require_no_task(*volume, command); !idle) return explain(idle.error());
  const Json& weights = command.at("weights");
  if (!weights.is_object() || weights.empty()) return explain("No weight was given.");
  bool already = true;
  for (const auto& [id, weight] : weights.items()) {
    const auto brick = std::ranges::find(volume->map.bricks, Id::parse(id).value_or(Id{}), &dht::BrickEntry::id);
    if (brick == volume->map.bricks.end() || is_gone(*brick))
      return explain("Volume " + volume->map.name + " has no such brick.");
    if (!weight.is_number_integer() || weight < 0 || weight > UINT32_MAX)
      return explain("A weight is a whole number from 0 to " + std::to_string(UINT32_MAX) + ".");
    already = std::exchange(brick->weight, weight.get<uint32_t>()) == weight.get<uint32_t>() && already;
  }
  return already ? done(true) : add_layout(state, std::move(*volume));
}

namespace {

// One that was deleted comes back, stopped, as its bricks know it. Mounts and bricks that know a later map take the new
// incarnation for its successor all the same.
Explained<Json> return_volume(ClusterState& state, const Json& command) {
  const std::string name = text_field(command, "volume");
  auto map = dht::VolumeMap::parse(text_field(command, "map"));
  const auto incarnation = Id::parse(text_field(command, "incarnation"));
  if (!map) return explain(map.error());
  if (map->name != name || !incarnation || incarnation->is_none())
    return explain("A volume that comes back has its name and a new incarnation.");
  for (const auto& [other_name, other] : state.volumes) {
    if (other->map.volume == map->volume && other_name == name) return Json{{"already", true}};
    if (other->map.volume == map->volume) return explain("Volume " + name + " is there, as " + other_name + ".");
  }
  if (state.volume(name))
    return explain("There is another volume " + name + ". Rename that one first: voldctl volume rename " + name +
                   " NEWNAME.");
  if (auto room = check_room(state); !room) return explain(room.error());
  Volume volume;
  volume.map = std::move(*map);
  volume.secret = text_field(command, "secret");
  if (volume.secret.size() != 64) return explain("A volume's secret has 64 hexadecimal digits.");
  volume.created = command.at("created").get<int64_t>();
  Taken taken(state, Json::object());
  state.commands_format = std::max(state.commands_format, format_of_map(volume.map));
  std::vector<BrickInstance> instances = instances_of(volume.map);
  for (BrickInstance& brick : instances) {
    const Peer* peer = state.peer_named(brick.node);
    if (!peer)
      return explain("Volume " + name + " has a brick on " + brick.node +
                     ", which is not a peer of this cluster: voldctl peer probe " + brick.node + ".");
    if (auto free = taken.check_path(*peer, brick.path); !free) return explain(free.error());
    const auto port = taken.free_port(*peer, brick.port);
    if (!port) return explain(port.error());
    brick.port = *port;
    brick.host = peer->address;
    set_address(volume.map, brick);
    taken.note(peer->id, peer->address, brick.port, {brick.path, name});
    volume.owners[brick.id] = peer->id;
    volume.ready.insert(brick.id);  // a directory that is missing is an unmounted disk
  }
  std::vector<Id>& ancestors = volume.map.ancestors;
  if (!volume.map.parent_incarnation.is_none()) ancestors.insert(ancestors.begin(), volume.map.parent_incarnation);
  if (ancestors.size() > dht::kIncarnationsKept) ancestors.resize(dht::kIncarnationsKept);
  volume.map.parent_incarnation = std::exchange(volume.map.incarnation, *incarnation);
  volume.map.started = false;
  move_root_home(volume);
  publish(state, std::move(volume));
  return Json::object();
}

}  // namespace

// {volumes: {NAME: {map, secret, created}}, incarnation}: all of them or none; or one alone, {volume, map, secret,
// created, incarnation}.
Explained<Json> Commands::volume_return(ClusterState& state, const Json& command) {
  if (!command.contains("volumes")) return return_volume(state, command);
  bool already = true;
  for (auto [name, volume] : command.at("volumes").get<std::map<std::string, Json>>()) {
    volume["volume"] = name;
    volume["incarnation"] = command.at("incarnation");
    const auto returned = return_volume(state, volume);
    if (!returned) return returned;
    already = already && returned->value("already", false);
  }
  return already ? Json{{"already", true}} : Json::object();
}

// {volume, force?}
Explained<Json> Commands::volume_start(ClusterState& state, const Json& command) {
  const auto volume = volume_at(state, command);
  if (!volume) return explain(volume.error());
  if ((*volume)->map.started && !flag(command, "force"))
    return explain("Volume " + (*volume)->map.name +
                   " is already started. To start bricks that are down: voldctl volume start " + (*volume)->map.name +
                   " force.");
  Volume changed = **volume;
  changed.map.started = true;
  changed.offline.clear();
  publish(state, std::move(changed));
  return Json::object();
}

// {volume, force?}
Explained<Json> Commands::volume_stop(ClusterState& state, const Json& command) {
  const auto volume = volume_at(state, command);
  if (!volume) return explain(volume.error());
  if (!(*volume)->map.started && !flag(command, "force"))
    return explain("Volume " + (*volume)->map.name + " is not started.");
  Volume changed = **volume;
  changed.map.started = false;
  publish(state, std::move(changed));
  return Json::object();
}

// {volume, volume_id?}: with the id, a volume of that name which was made anew is left alone.
Explained<Json> Commands::volume_delete(ClusterState& state, const Json& command) {
  const auto volume = volume_at(state, command);
  if (!volume) return explain(volume.error());
  const std::string& name = (*volume)->map.name;
  if (command.contains("volume_id") && text_field(command, "volume_id") != (*volume)->map.volume.uuid())
    return explain("Volume " + name + " is another one now than the one that was to be deleted.");
  if ((*volume)->map.started)
    return explain("Volume " + name + " is started: stop it before deleting it (voldctl volume stop " + name + ").");
  state.volumes.erase(state.volumes.find(name));
  return Json::object();
}

// {volume, to}: mounts keep on, for they know the volume by its id.
Explained<Json> Commands::volume_rename(ClusterState& state, const Json& command) {
  const auto volume = volume_at(state, command);
  if (!volume) return explain(volume.error());
  const std::string to = text_field(command, "to");
  const std::string from = (*volume)->map.name;
  if (auto valid = check_name(to); !valid) return explain(valid.error());
  if (auto free = check_free(state, to); !free) return explain(free.error());
  Volume changed = **volume;
  changed.map.name = to;
  state.volumes.erase(state.volumes.find(from));
  publish(state, std::move(changed));
  return Json::object();
}

// {volume_id, brick, generation?, as_replica?}: its node has made the instance's directory; from now on a directory
// that is missing is an unmounted disk, and is never made again.
Explained<Json> Commands::brick_ready(ClusterState& state, const Json& command) {
  const auto id = Id::parse(text_field(command, "volume_id"));
  const auto brick = Id::parse(text_field(command, "brick"));
  for (auto& [name, volume] : state.volumes) {
    if (!id || volume->map.volume != *id) continue;
    const std::vector<BrickInstance> instances = instances_of(volume->map);
    const auto entry = std::ranges::find(instances, brick.value_or(Id{}), &BrickInstance::id);
    if (entry == instances.end() || entry->generation != command.value("generation", 0U))
      return explain("Volume " + name + " has no such brick.");
    const bool is_converted = entry->is_replica && flag(command, "as_replica");
    if (volume->ready.contains(entry->id) && !(is_converted && volume->converting.contains(entry->id)))
      return Json{{"already", true}};
    auto changed = std::make_shared<Volume>(*volume);
    changed->ready.insert(entry->id);
    if (is_converted) changed->converting.erase(entry->id);
    else if (entry->is_founder()) changed->converting.insert(entry->id);  // the report is from before its set
    if (move_root_home(*changed)) ++changed->map.version;
    volume = std::move(changed);
    return Json::object();
  }
  return explain("There is no such volume any more.");
}

}  // namespace voldfs::mgmt
