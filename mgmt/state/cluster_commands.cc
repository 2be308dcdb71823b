#include <algorithm>
#include <utility>

#include "mgmt/state/commands.h"
#include "mgmt/state/volume_edits.h"
#include "mgmt/util/refusals.h"
#include "mgmt/util/webhook_url.h"

namespace voldfs::mgmt {

namespace {

Explained<Peer*> peer_at(ClusterState& state, const Id& id) {
  if (id.is_none()) return explain("The field \"peer\" is not a UUID.");
  const auto found = state.peers.find(id);
  if (found == state.peers.end()) return explain(no_peer(id.uuid()));
  return &found->second;
}

// A peer that may not be added as it is, beside those that are there.
Explained<void> check_unique(const ClusterState& state, const Peer& peer) {
  for (const auto& [id, other] : state.peers) {
    if (id == peer.id) continue;
    if (other.name == peer.name)
      return explain("Another peer is already named " + peer.name + ". Rename that peer first: voldctl peer rename " +
                     peer.name + " NEWNAME.");
    if (other.address == peer.address && (other.api_port == peer.api_port || other.raft_port == peer.raft_port))
      return explain("Peer " + other.name + " already has the address " + peer.address +
                     ". If its address has changed, update it first: voldctl peer set-address " + other.name +
                     " ADDRESS.");
    if (other.voter == peer.voter) return explain("Peer " + other.name + " already has this voter number.");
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
Explained<void> check_ports(const ClusterState& state, const Id& peer) {
  if (!state.peer(peer)) return {};
  const Peer& moved = *state.peer(peer);
  std::map<uint16_t, std::string_view> taken;
  for (const auto& [name, volume] : state.volumes) {
    for (const BrickInstance& brick : instances_of(volume->map)) {
      if (brick.host != moved.address) continue;
      const auto [other, is_first] = taken.try_emplace(brick.port, name);
      if (!is_first)
        return explain("On " + moved.address + ", bricks of the volumes " + std::string(other->second) + " and " +
                       name + " would both use port " + std::to_string(brick.port) + ".");
    }
  }
  return {};
}

// Of a command that admits a node, which will read the whole log.
Explained<void> check_format(const ClusterState& state, const PeerAdd& command) {
  if (state.commands_format == 0 || command.commands_format.value_or(0) >= state.commands_format) return {};
  return explain("The server at " + command.peer.address +
                 " runs an older release, which does not support features that this cluster uses. Update voldfs there "
                 "first.");
}

}  // namespace

// The first command of a new cluster, by its only node.
Explained<Json> ClusterInit::apply(ClusterState& state) const {
  if (!state.cluster.is_none()) return explain("The cluster is already set up.");
  if (cluster.is_none() || incarnation.is_none()) return explain("A cluster must have an id and an incarnation.");
  state.cluster = cluster;
  state.incarnation = incarnation;
  state.peers[peer.id] = peer;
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

// The whole state anew, as a recovered or restored cluster has it:
// `state` (else the one that is there), in which `peers` are as given and the votes of those `lost` are refused for
// ever. With a new incarnation, every map becomes a descendant of what it was. With `blank`, only at the beginning of a
// log.
Explained<Json> ClusterReplace::apply(ClusterState& present) const {
  if (!state.has_value() && !incarnation.has_value()) return explain("The command specifies nothing to replace.");
  if (blank.value_or(false) && !present.cluster.is_none())
    return explain("The cluster log is not empty: it already contains a cluster.");
  ClusterState replaced = state.value_or(present);
  if (!present.cluster.is_none() && replaced.cluster != present.cluster)
    return explain("This is the state of another cluster (" + replaced.cluster.uuid() + ").");
  replaced.commands_format = present.commands_format;  // it describes this log, and not the one of a backup
  for (const auto& [name, volume] : replaced.volumes) {
    replaced.commands_format = std::max(replaced.commands_format, format_of_map(volume->map));
    if (!volume->previous.secret.empty())
      replaced.commands_format = std::max(replaced.commands_format, kFormatOfAccess);
  }
  // What was refused once is refused for ever.
  replaced.retired.insert(present.retired.begin(), present.retired.end());
  for (const Peer& peer : peers.value_or({})) {
    const auto old = replaced.peers.find(peer.id);
    if (old != replaced.peers.end() && old->second.voter != peer.voter) replaced.retired.insert(old->second.voter);
    replaced.peers[peer.id] = peer;
    readdress(replaced, peer);
  }
  for (const Id& id : lost.value_or({})) {
    const auto found = replaced.peers.find(id);
    if (found == replaced.peers.end()) return explain("A peer that was listed as lost is not in this cluster.");
    replaced.retired.insert(found->second.voter);  // its bricks stay in the maps: the node is the way to their files
  }
  for (auto& [id, peer] : replaced.peers) {
    if (replaced.retired.contains(peer.voter)) peer.role = PeerRole::kStandby;
  }
  if (voters(replaced) == 0) fill_voters(replaced);
  if (voters(replaced) == 0) return explain("No voter would remain in the cluster.");
  if (incarnation.has_value()) {
    if (incarnation->is_none()) return explain("The field \"incarnation\" is not a UUID.");
    begin_incarnation(present, replaced, *incarnation);
  }
  if (!present.cluster.is_none()) {
    // Retries of commands of this log are answered as they were; its version goes on, for readers compare it.
    replaced.remembered_ = present.remembered_;
    replaced.version = std::max(replaced.version, present.version);
  }
  present = std::move(replaced);
  return Json::object();
}

// Adds it, as a voter while there are fewer than kVotersMax.
Explained<Json> PeerAdd::apply(ClusterState& state) const {
  if (state.retired.contains(peer.voter))
    return explain("Server " + peer.name +
                   " has lost the record of its earlier votes, and requires a new voter number.");
  if (const Peer* there = state.peer(peer.id); there && *there == peer) return Json::object();
  if (state.peers.contains(peer.id)) return explain("Server " + peer.name + " is already in this cluster.");
  if (auto known = check_format(state, *this); !known) return explain(known.error());
  if (state.peers.size() >= kPeersMax)
    return explain("A cluster can have at most " + std::to_string(kPeersMax) +
                   " peers. Detach one first: voldctl peer detach HOST.");
  if (auto unique = check_unique(state, peer); !unique) return explain(unique.error());
  const PeerRole role = voters(state) < kVotersMax ? PeerRole::kVoter : PeerRole::kStandby;
  (state.peers[peer.id] = peer).role = role;
  return Json{{"peer", peer.id.uuid()}};
}

// Refused while it holds bricks. A peer that is not there is gone already.
Explained<Json> PeerRemove::apply(ClusterState& state) const {
  if (peer.is_none()) return explain("The field \"peer\" is not a UUID.");
  const auto found = state.peers.find(peer);
  if (found == state.peers.end()) return Json{{"already", true}};
  const Peer& leaving = found->second;
  if (state.peers.size() == 1)
    return explain(
        "The last peer of a cluster cannot be detached. To move it to another cluster, run this command in that "
        "cluster: voldctl peer probe " +
        leaving.address + ".");
  for (const auto& [name, volume] : state.volumes) {
    for (const auto& [brick, owner] : volume->owners) {
      if (owner == peer && volume->map.is_replicated())
        return explain("Peer " + leaving.name + " has a brick of volume " + name +
                       ". Replace the brick first: voldctl volume replace-brick " + name + " OLD NEW start.");
      if (owner == peer)
        return explain(
            "Server " + leaving.name + " has a brick of volume " + name +
            ". To replace the server with a new one that has its disks, run: voldctl peer probe ADDRESS --replace=" +
            leaving.name + ". Otherwise, delete the volume first.");
    }
  }
  if (leaving.role == PeerRole::kVoter && voters(state) == 1)
    return explain("Peer " + leaving.name +
                   " is the last voter. Make another peer a voter first: voldctl peer set-role HOST voter.");
  state.retired.insert(leaving.voter);
  state.peers.erase(found);
  fill_voters(state);
  return Json::object();
}

Explained<Json> PeerSetAddress::apply(ClusterState& state) const {
  const auto found = peer_at(state, peer);
  if (!found) return explain(found.error());
  Json json = peer_to_json(**found);
  json.update(status::written(*this));
  auto changed = peer_from_json(json);
  if (!changed) return explain(changed.error());
  if (auto unique = check_unique(state, *changed); !unique) return explain(unique.error());
  const bool already = std::exchange(**found, *changed) == *changed;
  readdress(state, *changed);
  return done(already);
}

Explained<void> PeerSetAddress::check_limits(const ClusterState& after) const {
  const auto reached = address.has_value() ? check_address(*address) : Explained<void>();
  return reached ? check_ports(after, peer) : reached;
}

Explained<Json> PeerSetRole::apply(ClusterState& state) const {
  const auto found = peer_at(state, peer);
  if (!found) return explain(found.error());
  if (role != PeerRole::kVoter && role != PeerRole::kStandby) return explain("The role must be voter or standby.");
  size_t others = 0;
  for (const auto& [id, other] : state.peers) others += id != peer && other.role == PeerRole::kVoter;
  if (role == PeerRole::kStandby && others == 0)
    return explain(
        "The last voter cannot become a standby. Make another peer a voter first: voldctl peer set-role HOST "
        "voter.");
  if (role == PeerRole::kVoter && state.retired.contains((*found)->voter))
    return explain("Peer " + (*found)->name + " was declared lost, so it cannot vote. To add it again, run: " +
                   "voldctl peer probe " + (*found)->address + " --replace=" + (*found)->name + ".");
  if (role == PeerRole::kVoter && others >= kVotersMax)
    return explain("A cluster can have at most " + std::to_string(kVotersMax) +
                   " voters. Make one of them a standby first: voldctl peer set-role HOST standby.");
  const PeerRole wanted = role == PeerRole::kVoter ? PeerRole::kVoter : PeerRole::kStandby;
  return done(std::exchange((*found)->role, wanted) == wanted);
}

// The node lost its memory of past votes: its old voter number, `was`, is refused for ever.
Explained<Json> PeerRenew::apply(ClusterState& state) const {
  const auto found = peer_at(state, peer);
  if (!found) return explain(found.error());
  if ((*found)->voter == voter) return Json{{"already", true}};
  if (was.has_value() && *was != (*found)->voter)
    return explain("The peer has received a different voter number in the meantime.");
  if (voter == 0 || state.retired.contains(voter) || state.peer_of_voter(voter))
    return explain("This voter number has already been used.");
  state.retired.insert((*found)->voter);
  (*found)->voter = voter;
  if (voters(state) < kVotersMax) (*found)->role = PeerRole::kVoter;
  return Json::object();
}

// Another machine in the place of a peer of this id, which is lost: with its bricks, and
// with a voter number of its own.
Explained<Json> PeerTakeover::apply(ClusterState& state) const {
  const auto found = state.peers.find(peer.id);
  if (found == state.peers.end()) return explain("Peer " + peer.name + " is not in this cluster.");
  if (found->second.voter == peer.voter) return Json{{"already", true}};
  if (was.has_value() && *was != found->second.voter) {
    // Overtaken by another probe of the same machine. If that has an older number, the machine asks for a renewal itself.
    if (found->second.address == peer.address && found->second.api_port == peer.api_port)
      return Json{{"already", true}};
    return explain("Nothing was changed in the cluster: in the meantime, the server at " + found->second.address +
                   " has joined as " + peer.name +
                   ". If that server is lost too, run the command again. The server at " + peer.address +
                   " is waiting to join.");
  }
  if (auto known = check_format(state, *this); !known) return explain(known.error());
  if (state.retired.contains(peer.voter) || state.peer_of_voter(peer.voter))
    return explain("This voter number has already been used.");
  if (auto unique = check_unique(state, peer); !unique) return explain(unique.error());
  state.retired.insert(found->second.voter);
  found->second = peer;
  found->second.role = PeerRole::kStandby;
  if (voters(state) < kVotersMax) found->second.role = PeerRole::kVoter;
  readdress(state, peer);
  return Json{{"peer", peer.id.uuid()}};
}

Explained<void> PeerTakeover::check_limits(const ClusterState& after) const { return check_ports(after, peer.id); }

// A voter that is lost changes places with a stand-by, in one step.
Explained<Json> VoterReplace::apply(ClusterState& state) const {
  if (lost.is_none() || standby.is_none()) return explain("The command must specify a lost voter and a standby.");
  const auto out = state.peers.find(lost), in = state.peers.find(standby);
  if (out == state.peers.end() || in == state.peers.end())
    return explain("One of the two peers is not in this cluster.");
  if (out->second.role != PeerRole::kVoter) return explain("Peer " + out->second.name + " is not a voter.");
  if (in->second.role != PeerRole::kStandby || state.retired.contains(in->second.voter))
    return explain("Peer " + in->second.name + " is not a standby.");
  out->second.role = PeerRole::kStandby;
  in->second.role = PeerRole::kVoter;
  return Json::object();
}

Explained<Json> WebhookAdd::apply(ClusterState& state) const {
  if (!(url.starts_with("http://") || url.starts_with("https://")) || url.size() > kWebhookUrlMax ||
      std::any_of(url.begin(), url.end(), [](unsigned char c) { return c <= ' ' || c >= 0x7f; }))
    return explain("A webhook must be a URL, such as http://monitor.example:8080/voldfs.");
  if (state.webhooks.size() >= kWebhooksMax && !state.webhooks.contains(url))
    return explain("A cluster can have at most " + std::to_string(kWebhooksMax) +
                   " webhooks. Remove one first: voldctl webhook remove URL.");
  return done(!state.webhooks.insert(url).second);
}

Explained<Json> WebhookRemove::apply(ClusterState& state) const {
  if (state.webhooks.erase(url) == 0)
    return explain("There is no webhook " + without_password(url) +
                   ". To list the webhooks, run: voldctl webhook list.");
  return Json::object();
}

}  // namespace voldfs::mgmt
