#pragma once

#include <cstdint>
#include <map>
#include <stop_token>

#include "brick/server/state/access_control.h"
#include "brick/store/disk/state/brick_directory.h"

namespace voldfs::replica {

// Forwards this replica's volume map (the volume's configuration) to the other replicas of its set. Without this, a
// replica that was offline when the map changed could later become the primary with an outdated map.
//
// The Gateway owns one MapRelay, and calls run_once() every kMapRelayMs on a dedicated thread. Every replica offers its
// map to all others, and a receiver rejects a map that is older than its own, so no coordination is needed. The class
// is not thread-safe.
class MapRelay {
 public:
  // `directory` and `access` must outlive this object.
  MapRelay(store::BrickDirectory& directory, server::AccessControl& access) : directory_(directory), access_(access) {}

  // Offers the current map to each replica that has neither accepted it nor rejected it as outdated. The call blocks on
  // the network. `cut` cancels the connection attempts.
  void run_once(const std::stop_token& cut);

 private:
  Result<void> offer(const ReplicaEntry& replica, const std::stop_token& cut);

  store::BrickDirectory& directory_;
  server::AccessControl& access_;
  // For each replica, the last map that it has accepted or rejected. A map is identified by
  // BrickDirectory::maps_taken(), which counts the maps that this replica has stored.
  std::map<Id, uint64_t> answered_;
};

}  // namespace voldfs::replica
