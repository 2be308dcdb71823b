#include "mgmt/state/cluster_commands.h"

#include <algorithm>
#include <utility>

#include "brick/base/text/json_input.h"
#include "mgmt/state/quota_commands.h"
#include "mgmt/state/volume_edits.h"
#include "mgmt/util/refusals.h"
#include "mgmt/util/webhook_url.h"

namespace voldfs::mgmt {

namespace {

// Of a map's text, which ends at wire::kDataMax. What is left is for what it becomes without anybody wanting more of
// it: longer names and addresses of nodes, further incarnations.
constexpr size_t kNewMapSizeMax = 640 << 10, kOptionsSizeMax = 256 << 10;

// Every command that a log may carry. A name, once in a log, keeps its meaning.
const std::map<std::string, Explained<Json> (*)(ClusterState&, const Json&), std::less<>> kCommands = {
    {"cluster-init", Commands::cluster_init},
    {"cluster-replace", Commands::cluster_replace},
    {"peer-add", Commands::peer_add},
    {"peer-remove", Commands::peer_remove},
    {"peer-set-address", Commands::peer_set_address},
    {"peer-set-role", Commands::peer_set_role},
    {"peer-renew", Commands::peer_renew},
    {"peer-takeover", Commands::peer_takeover},
    {"voter-replace", Commands::voter_replace},
    {"webhook-add", Commands::webhook_add},
    {"webhook-remove", Commands::webhook_remove},
    {"volume-create", Commands::volume_create},
    {"volume-create-replicated", Commands::volume_create},
    {"volume-add-replicas", ReplicaCommands::add},
    {"volume-remove-replicas", ReplicaCommands::remove},
    {"volume-replace-replica", ReplicaCommands::replace},
    {"volume-drop-replicas", ReplicaCommands::drop},
    {"volume-set-replica-offline", ReplicaCommands::set_offline},
    {"volume-add-brick", Commands::volume_add_brick},
    {"volume-set-weight", Commands::volume_set_weight},
    {"volume-rebalance-start", TaskCommands::rebalance_start},
    {"volume-rebalance-stop", TaskCommands::rebalance_stop},
    {"volume-remove-brick-start", TaskCommands::remove_brick_start},
    {"volume-remove-brick-force", TaskCommands::remove_brick_force},
    {"volume-remove-brick-stop", TaskCommands::remove_brick_stop},
    {"volume-remove-brick-commit", TaskCommands::remove_brick_commit},
    {"volume-replace-brick-start", TaskCommands::replace_brick_start},
    {"volume-replace-brick-force", TaskCommands::replace_brick_force},
    {"volume-start", Commands::volume_start},
    {"volume-stop", Commands::volume_stop},
    {"volume-delete", Commands::volume_delete},
    {"volume-set", OptionCommands::volume_set},
    {"volume-reset", OptionCommands::volume_reset},
    {"options-set", OptionCommands::options_set},
    {"options-reset", OptionCommands::options_reset},
    {"volume-rotate-secret", SecretCommands::rotate},
    {"volume-rotate-secret-finish", SecretCommands::finish},
    {"volume-quota", change_quotas},
    {"volume-rename", Commands::volume_rename},
    {"volume-return", Commands::volume_return},
    {"brick-ready", Commands::brick_ready},
};

std::string text(const Json& command, const char* key) { return command.at(key).get<std::string>(); }

Explained<Id> id_at(const Json& command, const char* key) {
  const auto id = Id::parse(text(command, key));
  if (!id || id->is_none()) return explain(std::string(key) + " is no UUID.");
  return *id;
}

Explained<Peer*> peer_at(ClusterState& state, const Json& command) {
  const auto id = id_at(command, "peer");
  if (!id) return explain(id.error());
  const auto found = state.peers.find(*id);
  if (found == state.peers.end()) return explain(no_peer(id->uuid()));
  return &found->second;
}

// A peer that may not be added as it is, beside those that are there.
Explained<void> check_unique(const ClusterState& state, const Peer& peer) {
  for (const auto& [id, other] : state.peers) {
    if (id == peer.id) continue;
    if (other.name == peer.name)
      return explain("Another peer has the name " + peer.name +
                     " already. Rename that one first: voldctl peer rename " + peer.name + " NEWNAME.");
    if (other.address == peer.address && (other.api_port == peer.api_port || other.raft_port == peer.raft_port))
      return explain("Peer " + other.name + " has the address " + peer.address +
                     " already. If it has moved, say so first: voldctl peer set-address " + other.name + " ADDRESS.");
    if (other.voter == peer.voter) return explain("Peer " + other.name + " has this voter number already.");
  }
  return {};
}

size_t voters(const ClusterState& state) {
  return static_cast<size_t>(std::count_if(state.peers.begin(), state.peers.end(),
                                           [](const auto& entry) { return entry.second.role == PeerRole::kVoter; }));
}

// A stand-by takes the place of a lost voter; the lowest id, so that all nodes choose the same.
void fill_voters(ClusterState& state) {
  for (auto& [id, peer] : state.peers) {
    if (voters(state) >= kVotersMax) break;
    if (peer.role == PeerRole::kStandby && !state.retired.contains(peer.voter)) peer.role = PeerRole::kVoter;
  }
}

// The addresses in the maps of the volumes that have a brick on the peer follow it.
void readdress(ClusterState& state, const Peer& peer) {
  for (auto& [name, volume] : state.volumes) {
    std::shared_ptr<Volume> changed;
    for (BrickInstance& brick : volume->instances_on(peer.id)) {
      if (brick.host == peer.address && brick.node == peer.name) continue;
      if (!changed) changed = std::make_shared<Volume>(*volume);
      brick.host = peer.address;
      brick.node = peer.name;
      set_address(changed->map, brick);
    }
    if (!changed) continue;
    ++changed->map.version;
    volume = std::move(changed);
  }
}

// Nodes that share an address share its ports.
Explained<void> check_ports(const ClusterState& state, const Peer& moved) {
  std::map<uint16_t, std::string_view> taken;
  for (const auto& [name, volume] : state.volumes) {
    for (const BrickInstance& brick : instances_of(volume->map)) {
      if (brick.host != moved.address) continue;
      const auto [other, is_first] = taken.try_emplace(brick.port, name);
      if (!is_first)
        return explain("On " + moved.address + ", bricks of the volumes " + std::string(other->second) + " and " +
                       name + " would both have the port " + std::to_string(brick.port) + ".");
    }
  }
  return {};
}

// A map that its own reader refuses never gets into the state: a node that is started again could not read any of it.
Explained<void> check_maps(const ClusterState& before, const ClusterState& after) {
  for (const auto& [name, volume] : after.volumes) {
    if (before.volume(name) == volume) continue;
    if (const auto read = dht::VolumeMap::parse(volume->map.to_json()); !read)
      return explain("Volume " + name + ": " + read.error());
  }
  return {};
}

// Of a command that admits a node, which will read the whole log.
Explained<void> check_format(const ClusterState& state, const Json& command, const Peer& peer) {
  if (state.commands_format == 0 || command.value("commands_format", 0u) >= state.commands_format) return {};
  return explain(
      "The node at " + peer.address +
      " runs an older voldmgmt, which cannot follow the changes that this cluster has had. Update it there first.");
}

// Of a command that gives a peer a new voter number: whether another has done so since it was made.
bool is_overtaken(const Json& command, const Peer& peer) { return command.value("was", peer.voter) != peer.voter; }

}  // namespace

Explained<Json> Commands::run(ClusterState& state, const Json& command) try {
  const std::string op = text(command, "op");
  const auto found = kCommands.find(op);
  if (found == kCommands.end()) return explain("There is no command \"" + op + "\".");
  if (state.cluster.is_none() && op != "cluster-init" && op != "cluster-replace")
    return explain("The cluster has not been set up yet.");
  ClusterState changed = state;
  auto result = found->second(changed, command);
  if (!result) return result;
  if (auto readable = check_maps(state, changed); !readable) return explain(readable.error());
  state = std::move(changed);
  return result;
} catch (const std::exception& error) {
  return explain("The command is malformed: " + cause_of(error) + ".");
}

Explained<void> check_limits(const ClusterState& after, const Json& command) {
  const std::string op = text(command, "op");
  if (op == "peer-set-address" || op == "peer-takeover") {
    const Json& peer = command.at("peer");
    if (command.contains("address")) {
      if (auto reached = check_address(text(command, "address")); !reached) return reached;
    }
    const Peer* moved = after.peer_named((peer.is_object() ? peer.at("id") : peer).get<std::string>());
    return moved ? check_ports(after, *moved) : Explained<void>();
  }
  if (op == "volume-quota") return check_room_for_quotas(after, command);
  const bool adds_layout = op == "volume-add-brick" || op == "volume-set-weight" || op == "volume-remove-brick-start" ||
                           op == "volume-remove-brick-force" || op == "volume-replace-brick-start";
  const bool adds_places = op.starts_with("volume-create") || op == "volume-add-replicas";
  if (!adds_places && op != "volume-set" && op != "options-set" && !adds_layout) return {};
  const VolumePtr volume = after.volume(text(command, "volume"));
  if (!volume) return {};  // the command was done long ago, and is only tried again
  dht::VolumeMap without_quotas = volume->map;
  without_quotas.quotas = {};
  if (adds_layout) {
    dht::VolumeMap without_options = without_quotas;
    without_options.options.clear();
    if (without_options.to_json().size() <= kNewMapSizeMax) return {};
    return explain("The map of volume " + volume->map.name + " has no room for this: its bricks and layouts may take " +
                   std::to_string(kNewMapSizeMax >> 10) +
                   " KiB, and each change of bricks or weights adds a layout of all bricks.");
  }
  if (adds_places && without_quotas.to_json().size() > kNewMapSizeMax)
    return explain("The volume's map would be too large: it takes fewer bricks, or shorter paths of them.");
  if (Json(volume->map.options).dump().size() > kOptionsSizeMax)
    return explain("The options of a volume take at most " + std::to_string(kOptionsSizeMax >> 10) +
                   " KiB together. Reset some first: voldctl volume reset " + volume->map.name + " KEY.");
  return {};
}

// {cluster, incarnation, peer}: the first command of a new cluster, by its only node.
Explained<Json> Commands::cluster_init(ClusterState& state, const Json& command) {
  if (!state.cluster.is_none()) return explain("The cluster is set up already.");
  const auto cluster = id_at(command, "cluster");
  const auto incarnation = id_at(command, "incarnation");
  if (!cluster || !incarnation) return explain("A cluster has an id and an incarnation.");
  auto peer = peer_from_json(command.at("peer"));
  if (!peer) return explain(peer.error());
  state.cluster = *cluster;
  state.incarnation = *incarnation;
  state.peers[peer->id] = *peer;
  return Json::object();
}

namespace {

// `replaced` takes the place of `state` and is to be told from it: every map becomes a descendant of the one that is in
// use, or of its own former self where the volume was gone, or where that is the later one.
void begin_incarnation(const ClusterState& state, ClusterState& replaced, const Id& incarnation) {
  std::map<Id, VolumePtr> in_use;
  for (const auto& [name, volume] : state.volumes) in_use[volume->map.volume] = volume;
  replaced.parent_incarnation = state.cluster.is_none() ? replaced.incarnation : state.incarnation;
  replaced.incarnation = incarnation;
  for (auto& [name, volume] : replaced.volumes) {
    auto changed = std::make_shared<Volume>(*volume);
    const auto used = in_use.find(volume->map.volume);
    const bool later = used == in_use.end() || volume->map.age().descends_from(used->second->map.incarnation);
    const dht::VolumeMap& before = later ? volume->map : used->second->map;
    changed->map.ancestors = before.ancestors;
    if (!before.parent_incarnation.is_none())
      changed->map.ancestors.insert(changed->map.ancestors.begin(), before.parent_incarnation);
    if (changed->map.ancestors.size() > dht::kIncarnationsKept) changed->map.ancestors.resize(dht::kIncarnationsKept);
    changed->map.parent_incarnation = before.incarnation;
    changed->map.incarnation = incarnation;
    changed->map.version = std::max(before.version, volume->map.version) + 1;
    volume = std::move(changed);
  }
}

}  // namespace

// {state?, peers?, lost?, incarnation?, blank?}: the whole state anew, as a recovered or restored cluster has it:
// `state` (else the one that is there), in which `peers` are as given and the votes of those `lost` are refused for
// ever. With a new incarnation, every map becomes a descendant of what it was. With `blank`, only at the beginning of a
// log.
Explained<Json> Commands::cluster_replace(ClusterState& state, const Json& command) {
  if (!command.contains("state") && !command.contains("incarnation")) return explain("Nothing is to be replaced.");
  if (command.value("blank", false) && !state.cluster.is_none())
    return explain("The log is not a new one: it has a cluster already.");
  auto replaced =
      command.contains("state") ? ClusterState::from_json(command.at("state")) : Explained<ClusterState>(state);
  if (!replaced) return explain(replaced.error());
  if (!state.cluster.is_none() && replaced->cluster != state.cluster)
    return explain("This is the state of another cluster (" + replaced->cluster.uuid() + ").");
  replaced->commands_format = state.commands_format;  // it describes this log, and not the one of a backup
  for (const auto& [name, volume] : replaced->volumes) {
    replaced->commands_format = std::max(replaced->commands_format, format_of_map(volume->map));
    if (!volume->previous.secret.empty())
      replaced->commands_format = std::max(replaced->commands_format, kFormatOfAccess);
  }
  // What was refused once is refused for ever.
  replaced->retired.insert(state.retired.begin(), state.retired.end());
  for (const Json& entry : command.value("peers", Json::array())) {
    auto peer = peer_from_json(entry);
    if (!peer) return explain(peer.error());
    const auto old = replaced->peers.find(peer->id);
    if (old != replaced->peers.end() && old->second.voter != peer->voter) replaced->retired.insert(old->second.voter);
    replaced->peers[peer->id] = *peer;
    readdress(*replaced, *peer);
  }
  for (const Json& lost : command.value("lost", Json::array())) {
    const auto id = Id::parse(lost.get<std::string>());
    const auto found = id ? replaced->peers.find(*id) : replaced->peers.end();
    if (found == replaced->peers.end()) return explain("A lost peer that is not in this cluster was named.");
    replaced->retired.insert(found->second.voter);  // its bricks stay in the maps: the node is the way to their files
  }
  for (auto& [id, peer] : replaced->peers) {
    if (replaced->retired.contains(peer.voter)) peer.role = PeerRole::kStandby;
  }
  if (voters(*replaced) == 0) fill_voters(*replaced);
  if (voters(*replaced) == 0) return explain("Nobody would be left that has a vote.");
  if (command.contains("incarnation")) {
    const auto incarnation = id_at(command, "incarnation");
    if (!incarnation) return explain(incarnation.error());
    begin_incarnation(state, *replaced, *incarnation);
  }
  if (!state.cluster.is_none()) {
    // Retries of commands of this log are answered as they were; its version goes on, for readers compare it.
    replaced->remembered_ = state.remembered_;
    replaced->version = std::max(replaced->version, state.version);
  }
  state = std::move(*replaced);
  return Json::object();
}

// {peer, commands_format?}: adds it, as a voter while there are fewer than kVotersMax.
Explained<Json> Commands::peer_add(ClusterState& state, const Json& command) {
  auto peer = peer_from_json(command.at("peer"));
  if (!peer) return explain(peer.error());
  if (state.retired.contains(peer->voter))
    return explain("The node " + peer->name + " has lost its memory of past votes and needs a new voter number.");
  if (const Peer* there = state.peer(peer->id); there && *there == *peer) return Json::object();
  if (state.peers.contains(peer->id)) return explain("The node " + peer->name + " is in this cluster already.");
  if (auto known = check_format(state, command, *peer); !known) return explain(known.error());
  if (state.peers.size() >= kPeersMax)
    return explain("A cluster has at most " + std::to_string(kPeersMax) +
                   " peers. Detach one first: voldctl peer detach HOST.");
  if (auto unique = check_unique(state, *peer); !unique) return explain(unique.error());
  peer->role = voters(state) < kVotersMax ? PeerRole::kVoter : PeerRole::kStandby;
  state.peers[peer->id] = *peer;
  return Json{{"peer", peer->id.uuid()}};
}

// {peer, id}: refused while it holds bricks. A peer that is not there is gone already.
Explained<Json> Commands::peer_remove(ClusterState& state, const Json& command) {
  const auto id = id_at(command, "peer");
  if (!id) return explain(id.error());
  const auto found = state.peers.find(*id);
  if (found == state.peers.end()) return Json{{"already", true}};
  const Peer& peer = found->second;
  if (state.peers.size() == 1)
    return explain(
        "The last peer of a cluster cannot be detached from it. Another cluster takes it in by a command given there: voldctl peer probe " +
        peer.address + ".");
  for (const auto& [name, volume] : state.volumes) {
    for (const auto& [brick, owner] : volume->owners) {
      if (owner == *id && volume->map.is_replicated())
        return explain("Peer " + peer.name + " holds a brick of volume " + name +
                       ". Replace it first: voldctl volume replace-brick " + name + " OLD NEW start.");
      if (owner == *id)
        return explain("Peer " + peer.name + " holds a brick of volume " + name +
                       ". Another machine can take its place, with its disks: voldctl peer probe ADDRESS --replace=" +
                       peer.name + ". Otherwise delete the volume first.");
    }
  }
  if (peer.role == PeerRole::kVoter && voters(state) == 1)
    return explain("Peer " + peer.name + " is the last voter: make another peer a voter first.");
  state.retired.insert(peer.voter);
  state.peers.erase(found);
  fill_voters(state);
  return Json::object();
}

// {peer, address?, name?, api_port?, raft_port?, brick_port_first?}
Explained<Json> Commands::peer_set_address(ClusterState& state, const Json& command) {
  const auto found = peer_at(state, command);
  if (!found) return explain(found.error());
  Json json = peer_to_json(**found);
  for (const char* key : {"address", "name", "api_port", "raft_port", "brick_port_first"}) {
    if (command.contains(key)) json[key] = command.at(key);
  }
  auto changed = peer_from_json(json);
  if (!changed) return explain(changed.error());
  if (auto unique = check_unique(state, *changed); !unique) return explain(unique.error());
  const bool already = std::exchange(**found, *changed) == *changed;
  readdress(state, *changed);
  return done(already);
}

// {peer, role: voter | standby}
Explained<Json> Commands::peer_set_role(ClusterState& state, const Json& command) {
  const auto found = peer_at(state, command);
  if (!found) return explain(found.error());
  const std::string role = text(command, "role");
  if (role != "voter" && role != "standby") return explain("A peer is a voter or a standby.");
  size_t others = 0;
  for (const auto& [id, peer] : state.peers) others += &peer != *found && peer.role == PeerRole::kVoter;
  if (role == "standby" && others == 0)
    return explain("The last voter must stay one. Make another peer a voter first: voldctl peer set-role HOST voter.");
  if (role == "voter" && state.retired.contains((*found)->voter))
    return explain("Peer " + (*found)->name + " was given up as lost, and its vote is refused. Take it in again: " +
                   "voldctl peer probe " + (*found)->address + " --replace=" + (*found)->name + ".");
  if (role == "voter" && others >= kVotersMax)
    return explain("There are at most " + std::to_string(kVotersMax) +
                   " voters. Make one of them a stand-by first: voldctl peer set-role HOST standby.");
  const PeerRole wanted = role == "voter" ? PeerRole::kVoter : PeerRole::kStandby;
  return done(std::exchange((*found)->role, wanted) == wanted);
}

// {peer, voter, was}: the node lost its memory of past votes: its old voter number, `was`, is refused for ever.
Explained<Json> Commands::peer_renew(ClusterState& state, const Json& command) {
  const auto found = peer_at(state, command);
  if (!found) return explain(found.error());
  const auto voter = command.at("voter").get<uint64_t>();
  if ((*found)->voter == voter) return Json{{"already", true}};
  if (is_overtaken(command, **found)) return explain("The peer has got another voter number meanwhile.");
  if (voter == 0 || state.retired.contains(voter) || state.peer_of_voter(voter))
    return explain("This voter number was used before.");
  state.retired.insert((*found)->voter);
  (*found)->voter = voter;
  if (voters(state) < kVotersMax) (*found)->role = PeerRole::kVoter;
  return Json::object();
}

// {peer, was, commands_format?}: another machine in the place of a peer of this id, which is lost: with its bricks, and
// with a voter number of its own.
Explained<Json> Commands::peer_takeover(ClusterState& state, const Json& command) {
  auto peer = peer_from_json(command.at("peer"));
  if (!peer) return explain(peer.error());
  const auto found = state.peers.find(peer->id);
  if (found == state.peers.end()) return explain("Peer " + peer->name + " is not in this cluster.");
  if (found->second.voter == peer->voter) return Json{{"already", true}};
  if (is_overtaken(command, found->second)) {
    // By another probe of the same machine. If that has an older number, the machine asks for a renewal itself.
    if (found->second.address == peer->address && found->second.api_port == peer->api_port)
      return Json{{"already", true}};
    return explain("Nothing was changed in the cluster: meanwhile the machine at " + found->second.address +
                   " has been taken in as peer " + peer->name +
                   ". If that is lost too, give the command again: the one at " + peer->address + " waits for it.");
  }
  if (auto known = check_format(state, command, *peer); !known) return explain(known.error());
  if (state.retired.contains(peer->voter) || state.peer_of_voter(peer->voter))
    return explain("This voter number was used before.");
  if (auto unique = check_unique(state, *peer); !unique) return explain(unique.error());
  state.retired.insert(found->second.voter);
  peer->role = PeerRole::kStandby;
  found->second = *peer;
  if (voters(state) < kVotersMax) found->second.role = PeerRole::kVoter;
  readdress(state, *peer);
  return Json{{"peer", peer->id.uuid()}};
}

// {lost, standby}: a voter that is lost changes places with a stand-by, in one step.
Explained<Json> Commands::voter_replace(ClusterState& state, const Json& command) {
  const auto lost = id_at(command, "lost"), standby = id_at(command, "standby");
  if (!lost || !standby) return explain("Two peers are to change places.");
  const auto out = state.peers.find(*lost), in = state.peers.find(*standby);
  if (out == state.peers.end() || in == state.peers.end()) return explain("One of the two is not in this cluster.");
  if (out->second.role != PeerRole::kVoter) return explain("Peer " + out->second.name + " is not a voter.");
  if (in->second.role != PeerRole::kStandby || state.retired.contains(in->second.voter))
    return explain("Peer " + in->second.name + " is not a stand-by.");
  out->second.role = PeerRole::kStandby;
  in->second.role = PeerRole::kVoter;
  return Json::object();
}

// {url}
Explained<Json> Commands::webhook_add(ClusterState& state, const Json& command) {
  const std::string url = text(command, "url");
  if (!(url.starts_with("http://") || url.starts_with("https://")) || url.size() > kWebhookUrlMax ||
      std::any_of(url.begin(), url.end(), [](unsigned char c) { return c <= ' ' || c >= 0x7f; }))
    return explain("A webhook is a URL, as in http://monitor.example:8080/voldfs.");
  if (state.webhooks.size() >= kWebhooksMax && !state.webhooks.contains(url))
    return explain("A cluster has at most " + std::to_string(kWebhooksMax) +
                   " webhooks. Remove one first: voldctl webhook remove URL.");
  return done(!state.webhooks.insert(url).second);
}

// {url}
Explained<Json> Commands::webhook_remove(ClusterState& state, const Json& command) {
  const std::string url = text(command, "url");
  if (state.webhooks.erase(url) == 0)
    return explain("There is no webhook " + without_password(url) + ". To list them: voldctl webhook list.");
  return Json::object();
}

}  // namespace voldfs::mgmt
