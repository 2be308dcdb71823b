#pragma once

#include <bitset>
#include <map>
#include <string_view>
#include <vector>

#include "dht/map/replica_shape.h"
#include "mgmt/state/commands.h"

// Gives bricks their directories and ports.
namespace voldfs::mgmt {

// The directories and ports that the bricks of all volumes take of their peers. There may be tens of thousands, and
// every node collects them for every new brick, so nothing is copied: what is noted must outlive this object.
class Taken {
 public:
  struct Place {
    std::string_view path, volume;
    bool is_new = true;  // it is one of this command's
  };

  // The place of the instance `vacated` counts as free.
  Taken(const ClusterState& state, const BusyPorts& busy, const Id& vacated = {});

  void note(const Id& peer, std::string_view host, uint16_t port, Place place);
  // Checks the path of a new brick.
  Explained<void> check_path(const Peer& peer, const std::string& path) const;
  // Returns `wanted` if it is free, and otherwise the lowest free port of the peer. All nodes choose the same.
  Explained<uint16_t> free_port(const Peer& peer, uint16_t wanted = 0) const;

 private:
  using Ports = std::bitset<65536>;
  struct OfPeer {
    std::vector<Place> places;
    Ports ports;
  };
  std::map<Id, OfPeer> of_;
  std::map<std::string_view, Ports> at_;
};

// Puts `brick` of the volume at `place`. Its directory is still to be made there.
Explained<void> place_brick(const ClusterState& state, Taken& taken, Volume& volume, dht::BrickEntry& brick,
                            const NewBrick& place);

// Appends the brick to the volume's bricks, and to no layout.
Explained<void> add_brick(const ClusterState& state, Taken& taken, Volume& volume, const NewBrick& place);

// Places the new replica. The caller puts it into its set.
Explained<ReplicaEntry> place_replica(const ClusterState& state, Taken& taken, Volume& volume, const NewBrick& place);

// Appends a brick for each `shape.size()` places. A set has the lowest weight of its
// data replicas. It begins with its founder, or else with its preferred primary.
Explained<void> add_bricks(const ClusterState& state, Taken& taken, Volume& volume, const std::vector<NewBrick>& places,
                           const dht::ReplicaShape& shape);

}  // namespace voldfs::mgmt
