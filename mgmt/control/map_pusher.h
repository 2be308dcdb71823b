#pragma once

#include <sys/types.h>

#include <future>
#include <map>
#include <optional>
#include <string>

#include "mgmt/host/brick_link.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// Identifies one version of one volume's map. The version alone would not tell a volume from a new one of its name.
uint64_t map_fingerprint(const dht::VolumeMap& map);

// Sends the newest map to the running bricks of this node, which notify their clients. Each push runs on a thread of
// its own, so a brick that hangs delays nothing else. A push that has failed is repeated later.
//
// The reconciler's thread only. The destructor waits for the pushes in flight.
class MapPusher {
 public:
  explicit MapPusher(std::string node_address) : node_address_(std::move(node_address)) {}

  // Starts a push if one is due. Returns whether the process `pid` has this map already.
  bool push(const Volume& volume, const BrickInstance& brick, pid_t pid);
  // Waits briefly for the pushes in flight, and records their results. Returns whether any has ended.
  bool collect();
  bool is_idle() const { return in_flight_.empty(); }

  // When the brick accepted this map, by CLOCK_BOOTTIME, if it has.
  std::optional<int64_t> accepted_ms(const Id& brick, const dht::VolumeMap& map) const;
  // Whether the process `pid` was found to listen at an earlier address of this node.
  bool listens_at_old_address(const Id& brick, pid_t pid) const;
  // Whether it was found to serve a plain brick where the map has a replica, or the reverse. It is not sent that map.
  bool is_of_other_kind(const Id& brick, pid_t pid) const;
  // Whether it is of the other kind, but was in use. Then is_of_other_kind() is false, and it is asked again later.
  bool awaits_unmount(const Id& brick, pid_t pid) const;

 private:
  struct LastPush {
    pid_t pid = 0;
    uint64_t fingerprint = 0;
    bool accepted = false;
    int64_t ended_ms = 0;
    bool at_old_address = false;
    bool of_other_kind = false;
    bool awaits_unmount = false;
    uint64_t refusals = 0;  // How often this process has answered this map with ESTALE.
  };
  // The push's thread uses this until `result` is ready.
  struct InFlight {
    BrickContact contact;
    std::string map;
    bool is_retry = false;
    bool at_old_address = false;
    bool of_other_kind = false;
    std::future<Result<void>> result;  // last, because its destructor waits for the thread
  };

  void start(const Volume& volume, const BrickInstance& brick, bool is_retry);

  const std::string node_address_;
  std::map<Id, LastPush> last_;  // by brick
  std::map<Id, InFlight> in_flight_;
};

}  // namespace voldfs::mgmt
