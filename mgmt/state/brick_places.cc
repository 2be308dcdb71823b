#include "mgmt/state/brick_places.h"

#include <algorithm>

namespace voldfs::mgmt {

namespace {

// Whether one path is the other or lies in it. Both absolute and without "." or ".." (mgmt/host/brick_path.h).
bool nested(std::string_view a, std::string_view b) {
  const auto inside = [](std::string_view outer, std::string_view inner) {
    return inner.starts_with(outer) &&
           (inner.size() == outer.size() || outer.ends_with('/') || inner[outer.size()] == '/');
  };
  return inside(a, b) || inside(b, a);
}

uint16_t next_ordinal(const dht::VolumeMap& map) {
  return static_cast<uint16_t>(map.bricks.empty() ? 1 : map.bricks.back().ordinal + 1);
}

}  // namespace

Taken::Taken(const ClusterState& state, const BusyPorts& busy, const Id& vacated) {
  for (const auto& [peer, ports] : busy) {
    for (const uint16_t port : ports) of_[Id::parse(peer).value_or(Id{})].ports.set(port);
  }
  for (const auto& [name, volume] : state.volumes) {
    const auto note_instance = [&, &name = name, &owners = volume->owners](const auto& each) {
      if (each.id != vacated) note(owners.at(each.id), each.host, each.port, {each.path, name, false});
    };
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      if (is_gone(brick)) continue;
      if (brick.replicas.empty()) note_instance(brick);
      for (const ReplicaEntry& replica : brick.replicas) note_instance(replica);
    }
  }
}

void Taken::note(const Id& peer, std::string_view host, uint16_t port, Place place) {
  OfPeer& its = of_[peer];
  its.places.push_back(place);
  its.ports.set(port);
  at_[host].set(port);
}

Explained<void> Taken::check_path(const Peer& peer, const std::string& path) const {
  const auto found = of_.find(peer.id);
  if (found == of_.end()) return {};
  for (const Place& other : found->second.places) {
    if (!nested(other.path, path)) continue;
    if (other.path == path && other.is_new) return explain("Brick " + peer.name + ":" + path + " was specified twice.");
    if (other.path == path)
      return explain("Brick " + peer.name + ":" + path + " is already part of volume " + std::string(other.volume) +
                     ". Choose another directory.");
    return explain("Brick " + peer.name + ":" + path + " and brick " + peer.name + ":" + std::string(other.path) +
                   " of volume " + std::string(other.volume) +
                   " are nested. A brick cannot be inside another brick, so choose another directory.");
  }
  return {};
}

Explained<uint16_t> Taken::free_port(const Peer& peer, uint16_t wanted) const {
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
                 " has no free port for another brick. Restart voldmgmt there with a different --brick_port_first.");
}

Explained<void> place_brick(const ClusterState& state, Taken& taken, Volume& volume, dht::BrickEntry& brick,
                            const NewBrick& place) {
  if (place.peer.is_none()) return explain("A brick must have an id and a peer.");
  const Peer* peer = state.peer(place.peer);
  if (!peer) return explain("Peer " + place.peer.uuid() + " is not in this cluster.");
  if (peer->witness)
    return explain("Peer " + peer->name + " is a witness and cannot host bricks. Choose a directory on another peer.");
  brick.node = peer->name;
  brick.host = peer->address;
  brick.path = place.path;
  brick.unix_socket = place.unix_socket.value_or("");
  if (brick.path.size() < 2 || brick.path[0] != '/' || brick.path.size() > 1024)
    return explain("A brick path must be absolute, as in HOST:/data/brick1, and at most 1024 bytes long.");
  if (auto free = taken.check_path(*peer, brick.path); !free) return free;
  const auto port = taken.free_port(*peer);
  if (!port) return explain(port.error());
  brick.port = *port;
  taken.note(place.peer, peer->address, brick.port, {place.path, volume.map.name});
  volume.owners[brick.id] = place.peer;
  volume.ready.erase(brick.id);
  return {};
}

Explained<void> add_brick(const ClusterState& state, Taken& taken, Volume& volume, const NewBrick& place) {
  if (place.id.is_none()) return explain("A brick must have an id and a peer.");
  if (volume.map.brick(place.id)) return explain("A brick id was specified twice.");
  dht::BrickEntry brick;
  brick.id = place.id;
  brick.ordinal = next_ordinal(volume.map);
  brick.weight = place.weight.value_or(100U);
  if (auto placed = place_brick(state, taken, volume, brick, place); !placed) return placed;
  volume.map.bricks.push_back(std::move(brick));
  return {};
}

Explained<ReplicaEntry> place_replica(const ClusterState& state, Taken& taken, Volume& volume, const NewBrick& place) {
  dht::BrickEntry placed;
  placed.id = place.id;
  if (placed.id.is_none()) return explain("A brick must have an id and a peer.");
  if (volume.map.brick(placed.id) || volume.owners.contains(placed.id))
    return explain("A brick id was specified twice.");
  if (auto done = place_brick(state, taken, volume, placed, place); !done) return explain(done.error());
  return placed.members().front();
}

Explained<void> add_bricks(const ClusterState& state, Taken& taken, Volume& volume, const std::vector<NewBrick>& places,
                           const dht::ReplicaShape& shape) {
  if (auto whole = shape.check_count(places.size()); !whole) return whole;
  const size_t known = volume.map.bricks.size();
  for (size_t first = 0; first < places.size(); first += shape.size()) {
    if (shape.is_plain()) {
      if (auto added = add_brick(state, taken, volume, places.at(first)); !added) return added;
      continue;
    }
    dht::BrickEntry brick;
    brick.ordinal = next_ordinal(volume.map);
    brick.weight = UINT32_MAX;
    for (size_t i = 0; i < shape.size(); ++i) {
      const NewBrick& place = places.at(first + i);
      auto replica = place_replica(state, taken, volume, place);
      if (!replica) return explain(replica.error());
      replica->is_witness = i >= shape.data;
      brick.replicas.push_back(*replica);
      if (replica->is_witness) continue;
      brick.weight = std::min(brick.weight, place.weight.value_or(100U));
      if (place.founder.value_or(false)) brick.id = replica->id;
    }
    volume.map.bricks.push_back(std::move(brick));
  }
  dht::spread_primaries(volume.map, known);
  for (dht::BrickEntry& brick : volume.map.bricks) {
    if (brick.id.is_none()) brick.id = brick.replicas.front().id;
  }
  return {};
}

}  // namespace voldfs::mgmt
