#include "mgmt/state/brick_places.h"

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

}  // namespace

Taken::Taken(const ClusterState& state, const Json& busy, const Id& vacated) {
  for (const auto& [peer, ports] : busy.items()) {
    for (const Json& port : ports) of_[Id::parse(peer).value_or(Id{})].ports.set(port.get<uint16_t>());
  }
  for (const auto& [name, volume] : state.volumes) {
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      if (!is_gone(brick) && brick.id != vacated)
        note(volume->owners.at(brick.id), brick.host, brick.port, {brick.path, name, false});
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
    if (other.path == path && other.is_new) return explain("Brick " + peer.name + ":" + path + " was named twice.");
    if (other.path == path)
      return explain("Brick " + peer.name + ":" + path + " is already part of volume " + std::string(other.volume) +
                     ": choose another directory.");
    return explain("Brick " + peer.name + ":" + path + " and brick " + peer.name + ":" + std::string(other.path) +
                   " of volume " + std::string(other.volume) + " lie in each other: choose a directory beside it.");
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
                 " has no port left for another brick. Start voldmgmt there with another --brick_port_first.");
}

Explained<void> place_brick(const ClusterState& state, Taken& taken, Volume& volume, dht::BrickEntry& brick,
                            const Json& place) {
  const auto owner = Id::parse(place.at("peer").get<std::string>());
  if (!owner) return explain("A brick has an id and a peer.");
  const Peer* peer = state.peer(*owner);
  if (!peer) return explain("Peer " + owner->uuid() + " is not in this cluster.");
  if (peer->witness)
    return explain("Peer " + peer->name + " is a witness and holds no bricks: name a directory of another peer.");
  brick.node = peer->name;
  brick.host = peer->address;
  brick.path = place.at("path").get<std::string>();
  brick.unix_socket = place.value("unix_socket", "");
  if (brick.path.size() < 2 || brick.path[0] != '/' || brick.path.size() > 1024)
    return explain("A brick's path is absolute, as in HOST:/data/brick1.");
  if (auto free = taken.check_path(*peer, brick.path); !free) return free;
  const auto port = taken.free_port(*peer);
  if (!port) return explain(port.error());
  brick.port = *port;
  taken.note(*owner, peer->address, brick.port, {place.at("path").get_ref<const std::string&>(), volume.map.name});
  volume.owners[brick.id] = *owner;
  volume.ready.erase(brick.id);
  return {};
}

Explained<void> add_brick(const ClusterState& state, Taken& taken, Volume& volume, const Json& json) {
  const auto id = Id::parse(json.at("id").get<std::string>());
  if (!id || id->is_none()) return explain("A brick has an id and a peer.");
  if (volume.map.brick(*id)) return explain("A brick id was given twice.");
  dht::BrickEntry brick;
  brick.id = *id;
  brick.ordinal = static_cast<uint16_t>(volume.map.bricks.empty() ? 1 : volume.map.bricks.back().ordinal + 1);
  brick.weight = json.value("weight", 100U);
  if (auto placed = place_brick(state, taken, volume, brick, json); !placed) return placed;
  volume.map.bricks.push_back(std::move(brick));
  return {};
}

}  // namespace voldfs::mgmt
