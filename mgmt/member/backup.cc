#include "mgmt/member/backup.h"

#include <sys/stat.h>

#include <algorithm>
#include <ctime>

#include "brick/base/config/ports.h"
#include "brick/base/config/secret_text.h"
#include "brick/base/config/servers_key.h"
#include "brick/base/text/input_file.h"
#include "brick/base/text/json_input.h"
#include "brick/base/text/user_text.h"
#include "dht/map/map_file.h"
#include "mgmt/member/identity.h"
#include "mgmt/state/volume_edits.h"
#include "mgmt/util/files.h"

namespace voldfs::mgmt {

namespace {

constexpr char kKind[] = "voldfs cluster backup";

Explained<std::shared_ptr<Volume>> volume_from_brick(const std::string& directory) {
  const std::string own = absolute_path(directory) + "/.voldfs/";
  auto map = dht::read_map_file(own + "map.json");
  const auto secret = read_secret_text(own + "secret");
  if (!map || !secret)
    return explain(directory + " is not a readable voldfs brick. " + (map ? secret.error() : map.error()));
  auto volume = std::make_shared<Volume>();
  volume->map = std::move(*map);
  volume->secret = secret_digits(*secret);
  // Without it, the next snapshot or named key makes a new one.
  volume->servers_key = secret_digits(read_secret_text(own + kServersKeyFile).value_or(Secret()));
  volume->created = ::time(nullptr);
  return volume;
}

// The peer of that name, which is added if there is none yet.
Explained<Id> peer_of(ClusterState& state, const dht::BrickEntry& brick) {
  if (const Peer* there = state.peer_named(brick.node)) return there->id;
  Peer peer;
  peer.id = Id::random();
  peer.name = brick.node;
  peer.address = brick.host;
  peer.api_port = kApiPort;  // until the node itself says others
  peer.raft_port = kRaftPort;
  peer.voter = random_voter();
  peer.role = PeerRole::kStandby;
  if (const auto valid = peer_from_json(peer_to_json(peer)); !valid) return explain(valid.error());
  state.peers[peer.id] = peer;
  return peer.id;
}

// Whether `volume` has this instance of another of its maps, in the same directory. A brick's own id moves to
// another directory with a stand-in, and with the last replica of a set.
bool is_placed_in(const Volume& volume, const BrickInstance& instance) {
  if (!volume.owners.contains(instance.id)) return false;
  const dht::BrickEntry* then = volume.map.brick(instance.brick_id);
  return then && then->generation == instance.generation &&
         (instance.id != instance.brick_id || then->set_version == instance.set_version);
}

// The peer that holds a brick which the backup's `volume` does not have yet, or has at another place.
Explained<Id> owner_of(ClusterState& backup, const Volume& volume, const dht::VolumeMap& grown,
                       const dht::BrickEntry& brick, const ClusterState& known) {
  if (const Peer* present = known.cluster == backup.cluster ? known.peer_named(brick.node) : nullptr) {
    backup.peers.try_emplace(present->id, *present);
    return present->id;
  }
  for (const BrickInstance& other : instances_of(grown)) {  // the node may have had another name then
    if (other.node == brick.node && is_placed_in(volume, other))
      return volume.owners.at(other.id);
  }
  return peer_of(backup, brick);
}

// A volume that was deleted since the backup has left its port to the added brick.
Explained<void> check_port(const ClusterState& backup, const std::string& volume, const dht::BrickEntry& added) {
  for (const auto& [name, other] : backup.volumes) {
    for (const BrickInstance& brick : instances_of(other->map)) {
      if (name == volume || brick.host != added.host || brick.port != added.port) continue;
      return explain("Nothing was changed: after the backup was created, volume " + volume + " gained the brick " +
                     added.node + ":" + added.path + ", whose port belongs to volume " + name +
                     " in the backup. Create a backup from the bricks and restore that instead: voldctl backup FILE "
                     "--from-bricks DIRECTORY...");
    }
  }
  return {};
}

// Whether `found` knows of later bricks, layouts or tasks than `kept`. Versions rise across incarnations too.
bool is_further(const dht::VolumeMap& found, const dht::VolumeMap& kept) {
  const uint32_t epoch = found.newest_layout().epoch(), kept_epoch = kept.newest_layout().epoch();
  if (epoch != kept_epoch) return epoch > kept_epoch;
  if (found.task.has_value() != kept.task.has_value()) return found.task.has_value();
  for (const dht::BrickEntry& brick : found.bricks) {
    const dht::BrickEntry* then = kept.brick(brick.id);
    if (then && then->set_version != brick.set_version) return brick.set_version > then->set_version;
  }
  return format_of_map(found) != 0 && found.version > kept.version;
}

// Notes the brick's map in `grown`, by volume, if the volume has changed since its creation, and further than in the
// map that is there.
void note_growth(const std::string& brick, Json& grown) {
  const auto map = dht::read_map_file(brick + "/.voldfs/map.json");
  if (!map || (map->layouts.size() < 2 && format_of_map(*map) == 0)) return;
  Json& noted = grown[map->volume.uuid()];
  const auto before = dht::VolumeMap::parse(noted.dump());
  if (!before || is_further(*map, *before)) noted = Json::parse(map->to_json());
}

// Gives `volume` a brick of `grown`. `original` is the volume of the backup, and `present` that of the cluster, or
// null.
Explained<void> keep_brick(ClusterState& backup, const Volume& original, Volume& volume, const dht::VolumeMap& grown,
                           const dht::BrickEntry& brick, const ClusterState& known, const Volume* present) {
  const dht::BrickEntry* then = original.map.brick(brick.id);
  const bool has_place = then && then->generation >= brick.generation && then->set_version >= brick.set_version;
  dht::BrickEntry& entry = volume.map.bricks.emplace_back(has_place ? *then : brick);
  entry.weight = brick.weight;
  entry.state = brick.state;
  if (has_place && !is_gone(brick)) return {};
  if (then) {
    for (const BrickInstance& former : instances_of(*then)) volume.forget(former.id);
  }
  for (const BrickInstance& instance : instances_of(brick)) {
    if (auto free = check_port(backup, original.map.name, instance); !free) return free;
    const auto owner = owner_of(backup, original, grown, instance, known);
    if (!owner) return explain("Volume " + original.map.name + ": " + owner.error());
    const Id& id = instance.id;
    volume.owners[id] = *owner;
    // Unless it is known that the brick is still to be made, a directory that is missing is an unmounted disk.
    if (!present || !present->owners.contains(id) || present->ready.contains(id)) volume.ready.insert(id);
  }
  return {};
}

// Null: the state does not have it.
const Volume* volume_with_id(const ClusterState& state, const Id& id) {
  for (const auto& [name, volume] : state.volumes) {
    if (volume->map.volume == id) return volume.get();
  }
  return nullptr;
}

// `present` is the cluster's own record of `volume`, or null.
void keep_instance_state(Volume& volume, const BrickInstance& instance, const Volume* present) {
  const Id& id = instance.id;
  if (present && is_placed_in(*present, instance)) {
    if (present->ready.contains(id)) volume.ready.insert(id);
    if (present->converting.contains(id)) volume.converting.insert(id);
    else if (present->ready.contains(id)) volume.converting.erase(id);
    if (present->offline.contains(id)) volume.offline.insert(id);
  } else if (instance.is_founder()) {
    volume.ready.insert(id);
    volume.converting.insert(id);  // until its node reports that the directory is a replica
  }
}

}  // namespace

Json backup_document(const std::string& node, Json state) {
  return {
      {"kind", kKind}, {"made", static_cast<int64_t>(::time(nullptr))}, {"node", node}, {"state", std::move(state)}};
}

bool is_from_bricks(const Json& document) { return document.value("from_bricks", false); }

bool is_backup(const Json& document) { return document.contains("kind") && document.at("kind") == kKind; }

Explained<Json> read_backup(const std::string& path) {
  const auto text = read_text_file(path, kStateJson.size_max);
  if (!text) return explain(text.error());
  auto document = parse_document(*text, path);
  if (!document) return document;
  if (!is_backup(*document) || !document->contains("state") || !document->at("state").contains("volumes"))
    return explain(path + " is not a backup created by `voldctl backup`.");
  return document;
}

Explained<ClusterState> state_from_bricks(const std::vector<std::string>& bricks) {
  ClusterState state;
  state.cluster = Id::random();
  state.incarnation = Id::random();
  state.version = 1;
  for (const std::string& directory : bricks) {
    const auto found = volume_from_brick(directory);
    if (!found) return explain(found.error());
    const dht::VolumeMap& map = (*found)->map;
    if (const VolumePtr other = state.volume(map.name)) {
      const MapOrder order = dht::compare_maps(other->map, map);
      if (order == MapOrder::kOtherVolume || order == MapOrder::kSibling)
        return explain(
            "Brick " + directory + " belongs to a volume named " + map.name +
            ", but an earlier brick belongs to a different volume with the same name. Specify only the bricks of the "
            "volume that you want to restore.");
      if (order != MapOrder::kNewer) continue;
    }
    state.volumes[map.name] = *found;
  }
  for (auto& [name, volume] : state.volumes) {
    auto whole = std::make_shared<Volume>(*volume);
    for (const BrickInstance& brick : instances_of(whole->map)) {
      const auto owner = peer_of(state, brick);
      if (!owner) return explain("Volume " + name + ": " + owner.error());
      whole->owners[brick.id] = *owner;
      whole->ready.insert(brick.id);  // a directory that is missing is an unmounted disk
    }
    move_root_home(*whole);
    volume = std::move(whole);
  }
  return state;
}

Json look_for_bricks(const Json& bricks) {
  Json found = {{"taken", Json::array()}, {"missing", Json::array()}, {"grown", Json::object()}};
  for (const Json& brick : bricks) {
    const std::string path = brick.at("path");
    const auto text = read_file(path + "/.voldfs/brick.json");
    const Json identity = text ? parse_json_or_null(*text, kSmallJson) : Json();
    if (!text && brick.at("made").get<bool>()) found["missing"].push_back(path);
    if (identity.is_object() && identity.value("brick", Json()) != brick.at("brick")) found["taken"].push_back(path);
    else if (text) note_growth(path, found["grown"]);
    if (const auto key = read_secret_text(path + "/.voldfs/" + kServersKeyFile); key && identity.is_object())
      found["servers_keys"][identity.value("volume", "")] = secret_digits(*key);
    const std::string secret_path = path + "/.voldfs/secret";
    const auto secret = read_secret_text(secret_path);
    struct stat st {};
    if (secret && identity.contains("brick") && identity.at("brick") == brick.at("brick") &&
        ::stat(secret_path.c_str(), &st) == 0)
      found["secrets"][brick.at("brick").get<std::string>()] = {{"secret", secret_digits(*secret)},
                                                                {"written", st.st_mtime}};
  }
  return found;
}

void keep_secrets_of_bricks(ClusterState& backup, int64_t made, const Json& secrets) {
  for (auto& [name, volume] : backup.volumes) {
    const Json* latest = nullptr;
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      const auto found = secrets.find(brick.id.uuid());
      if (found == secrets.end() || found->at("written") < made || found->at("secret") == volume->secret) continue;
      if (!latest || found->at("written") > latest->at("written")) latest = &*found;
    }
    if (!latest || latest->at("secret") == volume->previous.secret) continue;
    auto kept = std::make_shared<Volume>(*volume);
    kept->secret = latest->at("secret").get<std::string>();
    kept->previous = {};
    volume = std::move(kept);
  }
}

void keep_snapshots(ClusterState& backup, const dht::VolumeMap& later, const std::string& servers_key) {
  const Volume* const volume = volume_with_id(backup, later.volume);
  if (!volume || servers_key.empty() || (!volume->servers_key.empty() && later.version < volume->map.version)) return;
  auto kept = std::make_shared<Volume>(*volume);
  kept->servers_key = servers_key;
  for (const char* key : {kSnapshotsOption, kSnapshotKeepOption, kUssOption.key, kMirrorOption.key}) {
    if (later.keys.was_ever_used() && !kHasSnapshotsOption.in(later.options)) break;  // The key is not for snapshots.
    kept->map.options.erase(key);
    if (later.options.contains(key)) kept->map.options[key] = later.options.at(key);
  }
  backup.volumes[kept->map.name] = kept;
}

void keep_named_keys(ClusterState& backup, const dht::VolumeMap& later) {
  const Volume* const volume = volume_with_id(backup, later.volume);
  if (!volume || later.keys.is_kept_by(volume->map.keys)) return;
  auto kept = std::make_shared<Volume>(*volume);
  kept->map.keys.merge(later.keys);
  backup.volumes[kept->map.name] = kept;
}

Explained<void> keep_growth(ClusterState& backup, const dht::VolumeMap& grown, const ClusterState& known) {
  const auto is_it = [&](const auto& entry) { return entry.second->map.volume == grown.volume; };
  const auto kept = std::ranges::find_if(backup.volumes, is_it);
  if (kept == backup.volumes.end() || !is_further(grown, kept->second->map)) return {};
  const Volume* present = volume_with_id(known, grown.volume);
  const Volume& original = *kept->second;
  if (!std::ranges::all_of(original.map.bricks, [&](const dht::BrickEntry& each) { return grown.brick(each.id); }))
    return explain("Nothing was changed: the bricks of volume " + kept->first + " differ from those in the backup.");
  auto volume = std::make_shared<Volume>(original);
  volume->map.bricks.clear();
  for (const dht::BrickEntry& brick : grown.bricks) {
    if (auto done = keep_brick(backup, original, *volume, grown, brick, known, present); !done) return done;
  }
  if (grown.task && grown.task != original.map.task) {
    volume->map.task = grown.task;
    volume->task_notes = present && present->map.task == grown.task ? present->task_notes : TaskNotes{};
  }
  volume->map.root_home = grown.root_home;
  move_root_home(*volume);
  volume->map.layouts = grown.layouts;
  volume->map.version = std::max(volume->map.version, grown.version);
  if (const auto read = dht::VolumeMap::parse(volume->map.to_json()); !read)
    return explain("Nothing was changed: the bricks of volume " + kept->first + " differ from those in the backup. " +
                   read.error());
  kept->second = std::move(volume);
  return {};
}

void keep_instance_states(ClusterState& backup, const ClusterState& known) {
  for (auto& [name, volume] : backup.volumes) {
    const Volume* present = volume_with_id(known, volume->map.volume);
    auto kept = std::make_shared<Volume>(*volume);
    kept->offline.clear();
    for (const BrickInstance& instance : instances_of(kept->map)) keep_instance_state(*kept, instance, present);
    move_root_home(*kept);
    volume = std::move(kept);
  }
}

}  // namespace voldfs::mgmt
