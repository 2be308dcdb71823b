#pragma once

#include <cstdint>
#include <map>
#include <stop_token>

#include "brick/server/state/access_control.h"
#include "brick/store/disk/state/brick_directory.h"

namespace voldfs::replica {

// Passes this replica's map on to the others of its set, so that one that was away does not become primary with an old
// map. One thread.
class MapRelay {
 public:
  MapRelay(store::BrickDirectory& directory, server::AccessControl& access) : directory_(directory), access_(access) {}

  // Tries each replica that has not answered to the present map yet.
  void run_once(const std::stop_token& cut);

 private:
  Result<void> offer(const ReplicaEntry& replica, const std::stop_token& cut);

  store::BrickDirectory& directory_;
  server::AccessControl& access_;
  std::map<Id, uint64_t> answered_;  // by replica: BrickDirectory::maps_taken() at that time
};

}  // namespace voldfs::replica
