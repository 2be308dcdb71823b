#pragma once

#include <cstddef>
#include <string>

#include "dht/map/volume_map.h"

namespace voldfs::dht {

// How many replicas of each kind a set has. The default is a plain brick.
struct ReplicaShape {
  size_t data = 1, witnesses = 0;

  // From gluster's `replica N [arbiter M]`, in which N may or may not count the arbiter.
  static Explained<ReplicaShape> from_counts(size_t replica, size_t arbiter);
  // Leaving replicas do not count.
  static ReplicaShape of(const BrickEntry& brick);
  // That of the active bricks, which all have the same.
  static ReplicaShape of(const VolumeMap& map);

  size_t size() const { return data + witnesses; }
  bool is_plain() const { return size() == 1; }
  // Fails unless that many directories make whole sets.
  Explained<void> check_count(size_t directories) const;

  std::string text() const;                   // "replica 3 arbiter 1"
  std::string type_text(size_t sets) const;   // "Distributed-Replicate"
  std::string count_text(size_t sets) const;  // "2 x (2 + 1) = 6"

  friend bool operator==(const ReplicaShape&, const ReplicaShape&) = default;
};

inline constexpr const char* kTwoReplicasWarning =
    "Replica 2 survives the loss of a disk, but is not highly available. If the server of a primary crashes "
    "or becomes unreachable, its files are unavailable until it returns. To avoid this, use replica 3, or an "
    "arbiter on a third server.";

// Chooses the preferred primary of each set from the index `first` on: the data replica on the host that has the
// fewest so far. The order given breaks ties.
void spread_primaries(VolumeMap& map, size_t first = 0);

}  // namespace voldfs::dht
