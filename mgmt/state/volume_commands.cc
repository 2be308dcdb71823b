#include <algorithm>
#include <bitset>
#include <utility>

#include "mgmt/state/cluster_commands.h"
#include "mgmt/state/options.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {

namespace {

std::string text_field(const Json& command, const char* key) { return command.at(key).get<std::string>(); }

bool flag(const Json& command, const char* key) { return command.value(key, false); }

Explained<VolumePtr> volume_at(const ClusterState& state, const Json& command) {
  const std::string name = text_field(command, "volume");
  VolumePtr volume = state.volume(name);
  if (!volume) return explain(no_volume(name));
  return volume;
}

// Whether one path is the other or lies in it. Both absolute and without "." or ".." (mgmt/host/brick_path.h).
bool nested(std::string_view a, std::string_view b) {
  const auto inside = [](std::string_view outer, std::string_view inner) {
    return inner.starts_with(outer) &&
           (inner.size() == outer.size() || outer.ends_with('/') || inner[outer.size()] == '/');
  };
  return inside(a, b) || inside(b, a);
}

// What the bricks of all volumes take of their peers: directories and ports. One walk over them for all bricks of a new
// volume; there may be tens of thousands, and every node does this for every new volume: nothing is copied. What is
// noted outlives it. `busy`, {PEER: [PORT]}: what something else has there.
class Taken {
 public:
  Taken(const ClusterState& state, const Json& busy) {
    for (const auto& [peer, ports] : busy.items()) {
      for (const Json& port : ports) of_[Id::parse(peer).value_or(Id{})].ports.set(port.get<uint16_t>());
    }
    for (const auto& [name, volume] : state.volumes) {
      for (const dht::BrickEntry& brick : volume->map.bricks)
        note(volume->owners.at(brick.id), brick.host, brick.port, {brick.path, name, false});
    }
  }

  struct Place {
    std::string_view path, volume;
    bool is_new = true;  // it is one of this command's
  };
  void note(const Id& peer, std::string_view host, uint16_t port, Place place) {
    OfPeer& its = of_[peer];
    its.places.push_back(place);
    its.ports.set(port);
    at_[host].set(port);
  }

  // Of a new brick.
  Explained<void> check_path(const Peer& peer, const std::string& path) const {
    const auto found = of_.find(peer.id);
    if (found == of_.end()) return {};
    for (const Place& other : found->second.places) {
      if (!nested(other.path, path)) continue;
      if (other.path == path && other.is_new) return explain("Brick " + peer.name + ":" + path + " was named twice.");
      if (other.path == path)
        return explain("Brick " + peer.name + ":" + path + " is already part of volume " + std::string(other.volume) +
                       ": choose another directory.");
      return explain("Brick " + peer.name + ":" + path + " and brick " + peer.name + ":" + std::string(other.path) +
                     " of volume " + std::string(other.volume) + " lie in each other: choose a directory beside it.");
    }
    return {};
  }

  // The lowest free port of the peer: the same on every node, and kept for the brick's life. `wanted`, if that is free.
  Explained<uint16_t> free_port(const Peer& peer, uint16_t wanted = 0) const {
    // Nodes on one machine (different peers, one address) share its ports.
    const auto own = of_.find(peer.id);
    const auto there = at_.find(peer.address);
    const auto used = [&](uint16_t port) {
      return port == peer.api_port || port == peer.raft_port || (own != of_.end() && own->second.ports.test(port)) ||
             (there != at_.end() && there->second.test(port));
    };
    if (wanted != 0 && !used(wanted)) return wanted;
    for (size_t i = 0; i < kPortsPerPeer && peer.brick_port_first + i <= 65535; ++i) {
      const auto port = static_cast<uint16_t>(peer.brick_port_first + i);
      if (!used(port)) return port;
    }
    return explain("Peer " + peer.name +
                   " has no port left for another brick. Start voldmgmt there with another --brick_port_first.");
  }

 private:
  using Ports = std::bitset<65536>;
  struct OfPeer {
    std::vector<Place> places;
    Ports ports;
  };
  std::map<Id, OfPeer> of_;
  std::map<std::string_view, Ports> at_;
};

Explained<void> add_brick(const ClusterState& state, Taken& taken, Volume& volume, const Json& json) {
  const auto id = Id::parse(text_field(json, "id"));
  const auto owner = Id::parse(text_field(json, "peer"));
  if (!id || id->is_none() || !owner) return explain("A brick has an id and a peer.");
  if (volume.map.brick(*id)) return explain("A brick id was given twice.");
  const Peer* peer = state.peer(*owner);
  if (!peer) return explain("Peer " + owner->uuid() + " is not in this cluster.");
  if (peer->witness)
    return explain("Peer " + peer->name + " is a witness and holds no bricks: name a directory of another peer.");
  dht::BrickEntry brick;
  brick.id = *id;
  brick.ordinal = static_cast<uint16_t>(volume.map.bricks.empty() ? 1 : volume.map.bricks.back().ordinal + 1);
  brick.node = peer->name;
  brick.host = peer->address;
  brick.path = text_field(json, "path");
  brick.unix_socket = json.value("unix_socket", "");
  brick.weight = json.value("weight", 100u);
  if (brick.path.size() < 2 || brick.path[0] != '/' || brick.path.size() > 1024)
    return explain("A brick's path is absolute, as in HOST:/data/brick1.");
  if (auto free = taken.check_path(*peer, brick.path); !free) return free;
  const auto port = taken.free_port(*peer);
  if (!port) return explain(port.error());
  brick.port = *port;
  taken.note(*owner, peer->address, brick.port, {json.at("path").get_ref<const std::string&>(), volume.map.name});
  volume.owners[brick.id] = *owner;
  volume.map.bricks.push_back(std::move(brick));
  return {};
}

// Replaces the volume by a changed copy whose map has a new version.
void publish(ClusterState& state, Volume volume) {
  ++volume.map.version;
  const std::string name = volume.map.name;
  state.volumes[name] = std::make_shared<const Volume>(std::move(volume));
}

Explained<void> check_name(const std::string& name) {
  if (valid_name(name) && name.front() != '_') return {};
  return explain("\"" + name + "\" is no name for a volume: up to " + std::to_string(kNameMax) +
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

}  // namespace

// {volume, volume_id, incarnation, secret, created, bricks: [{id, peer, path, unix_socket?, weight?, disk?}], busy?}
// `disk`, the mount point below which the directory is to be made, is for the brick's node alone (Applier::record_disks()).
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
  std::vector<dht::Target> targets;
  Taken taken(state, command.value("busy", Json::object()));
  for (const Json& brick : bricks) {
    if (auto added = add_brick(state, taken, volume, brick); !added) return explain(added.error());
    const dht::BrickEntry& entry = volume.map.bricks.back();
    targets.push_back({entry.ordinal, entry.id, entry.weight});
  }
  volume.map.layouts.emplace_back(1, dht::HashRule::kXxh3Rendezvous1, std::move(targets));
  volume.map.root_home = volume.map.bricks.front().ordinal;
  state.volumes[name] = std::make_shared<const Volume>(std::move(volume));
  return Json{{"volume", name}, {"volume_id", id->uuid()}};
}

namespace {

// The volume of a command that adds a layout: {volume, volume_id, voters}. `voters` have confirmed that they know the
// command. A node that has joined since may not know it.
Explained<Volume> volume_to_grow(const ClusterState& state, const Json& command) {
  const auto volume = volume_at(state, command);
  if (!volume) return explain(volume.error());
  if (text_field(command, "volume_id") != (*volume)->map.volume.uuid())
    return explain("Volume " + (*volume)->map.name + " is another one now than the one that was to be changed.");
  const auto voters = command.at("voters").get<std::set<uint64_t>>();
  for (const auto& [id, peer] : state.peers) {
    if (state.commands_format < kFormatOfGrowth && !state.retired.contains(peer.voter) && !voters.contains(peer.voter))
      return explain("Nothing was changed: peer " + peer.name + " has joined meanwhile. Give the command again.");
  }
  return **volume;
}

// Publishes the volume with a new layout, of its bricks' present weights.
Explained<Json> add_layout(ClusterState& state, Volume volume) {
  dht::VolumeMap& map = volume.map;
  if (map.layouts.size() >= kLayoutsPerVolumeMax)
    return explain("Volume " + map.name + " has " + std::to_string(kLayoutsPerVolumeMax) +
                   " layouts, which is the most: its bricks and weights cannot be changed again.");
  std::vector<dht::Target> targets;
  for (const dht::BrickEntry& brick : map.bricks) {
    if (brick.state == dht::BrickState::kActive) targets.push_back({brick.ordinal, brick.id, brick.weight});
  }
  if (std::ranges::all_of(targets, [](const dht::Target& target) { return target.weight == 0; }))
    return explain("At least one brick of volume " + map.name + " must have a weight above 0.");
  const uint32_t epoch = map.newest_layout().epoch() + 1;
  map.layouts.emplace_back(epoch, dht::HashRule::kXxh3Rendezvous1, std::move(targets));
  state.commands_format = std::max(state.commands_format, kFormatOfGrowth);
  publish(state, std::move(volume));
  return Json{{"epoch", epoch}};
}

}  // namespace

// {volume, volume_id, voters, bricks, busy?}: `bricks` and `busy` as in volume-create.
Explained<Json> Commands::volume_add_brick(ClusterState& state, const Json& command) {
  auto volume = volume_to_grow(state, command);
  if (!volume) return explain(volume.error());
  const Json& bricks = command.at("bricks");
  if (!bricks.is_array() || bricks.empty()) return explain("No brick was given.");
  if (volume->map.bricks.back().ordinal + bricks.size() > kBricksPerVolumeMax)
    return explain("A volume has at most " + std::to_string(kBricksPerVolumeMax) + " bricks.");
  Taken taken(state, command.value("busy", Json::object()));
  for (const Json& brick : bricks) {
    if (auto added = add_brick(state, taken, *volume, brick); !added) return explain(added.error());
  }
  return add_layout(state, std::move(*volume));
}

// {volume, volume_id, voters, weights: {BRICK_ID: WEIGHT}}: all of them or none.
Explained<Json> Commands::volume_set_weight(ClusterState& state, const Json& command) {
  auto volume = volume_to_grow(state, command);
  if (!volume) return explain(volume.error());
  const Json& weights = command.at("weights");
  if (!weights.is_object() || weights.empty()) return explain("No weight was given.");
  bool already = true;
  for (const auto& [id, weight] : weights.items()) {
    const auto brick = std::ranges::find(volume->map.bricks, Id::parse(id).value_or(Id{}), &dht::BrickEntry::id);
    if (brick == volume->map.bricks.end()) return explain("Volume " + volume->map.name + " has no such brick.");
    if (!weight.is_number_integer() || weight < 0 || weight > UINT32_MAX)
      return explain("A weight is a whole number from 0 to " + std::to_string(UINT32_MAX) + ".");
    already = std::exchange(brick->weight, weight.get<uint32_t>()) == weight.get<uint32_t>() && already;
  }
  if (!already) return add_layout(state, std::move(*volume));
  state.commands_format =
      std::max(state.commands_format, kFormatOfGrowth);  // an older node would refuse this entry too
  return done(true);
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
  for (dht::BrickEntry& brick : volume.map.bricks) {
    const Peer* peer = state.peer_named(brick.node);
    if (!peer)
      return explain("Volume " + name + " has a brick on " + brick.node +
                     ", which is no peer of this cluster: voldctl peer probe " + brick.node + ".");
    if (auto free = taken.check_path(*peer, brick.path); !free) return explain(free.error());
    const auto port = taken.free_port(*peer, brick.port);
    if (!port) return explain(port.error());
    brick.port = *port;
    brick.host = peer->address;
    taken.note(peer->id, peer->address, brick.port, {brick.path, name});
    volume.owners[brick.id] = peer->id;
    volume.ready.insert(brick.id);  // a directory that is missing is an unmounted disk
  }
  std::vector<Id>& ancestors = volume.map.ancestors;
  if (!volume.map.parent_incarnation.is_none()) ancestors.insert(ancestors.begin(), volume.map.parent_incarnation);
  if (ancestors.size() > dht::kIncarnationsKept) ancestors.resize(dht::kIncarnationsKept);
  volume.map.parent_incarnation = std::exchange(volume.map.incarnation, *incarnation);
  volume.map.started = false;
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

// {volume, options: {KEY: VALUE}}: all of them or none.
Explained<Json> Commands::volume_set(ClusterState& state, const Json& command) {
  const auto volume = volume_at(state, command);
  if (!volume) return explain(volume.error());
  Volume changed = **volume;
  const Json& options = command.at("options");
  if (!options.is_object() || options.empty()) return explain("No option was given.");
  for (const auto& [key, value] : options.items()) {
    auto canonical = check_option(key, value.get<std::string>());
    if (!canonical) return explain(canonical.error());
    changed.map.options[key] = *canonical;
  }
  const bool already = changed.map.options == (*volume)->map.options;
  publish(state, std::move(changed));
  return done(already);
}

// {volume, keys: [KEY]}: empty: all of them.
Explained<Json> Commands::volume_reset(ClusterState& state, const Json& command) {
  const auto volume = volume_at(state, command);
  if (!volume) return explain(volume.error());
  Volume changed = **volume;
  const Json& keys = command.at("keys");
  if (keys.empty()) changed.map.options.clear();
  for (const Json& key : keys) {
    const auto name = key.get<std::string>();
    if (!known_option(name)) return explain(check_option(name, "").error());
    changed.map.options.erase(name);
  }
  const bool already = changed.map.options == (*volume)->map.options;
  publish(state, std::move(changed));
  return done(already);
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

// {volume_id, brick}: its node has made the brick's directory; from now on a directory that is missing is an
// unmounted disk, and is never made again.
Explained<Json> Commands::brick_ready(ClusterState& state, const Json& command) {
  const auto id = Id::parse(text_field(command, "volume_id"));
  const auto brick = Id::parse(text_field(command, "brick"));
  for (auto& [name, volume] : state.volumes) {
    if (!id || volume->map.volume != *id) continue;
    if (!brick || !volume->map.brick(*brick)) return explain("Volume " + name + " has no such brick.");
    if (volume->ready.contains(*brick)) return Json{{"already", true}};
    auto changed = std::make_shared<Volume>(*volume);
    changed->ready.insert(*brick);
    volume = std::move(changed);
    return Json::object();
  }
  return explain("There is no such volume any more.");
}

}  // namespace voldfs::mgmt
