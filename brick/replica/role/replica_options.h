#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "brick/replica/role/limits.h"
#include "brick/server/brick_server.h"

namespace voldfs::replica {

// Background work that runs in the primary's process as a client of the volume, such as a rebalance. This interface
// lets the replica tie that work to the primary role without depending on the client code. When the term ends, the
// replica calls ask_to_stop(), stops the brick server, and then destroys the companion.
class Companion {
 public:
  virtual ~Companion() = default;
  // Asks the work to stop. It must not wait.
  virtual void ask_to_stop() = 0;
};

// The arguments of Replica::start().
struct ReplicaOptions {
  // The directory and the listening address of the replica, and the options of the server that it runs as the primary.
  server::BrickServerOptions server;
  // If `server.store.init` is set too, the directory becomes the first replica of a new set (see setup.h).
  bool is_first = false;
  // The replicas elect a new primary after the old one has not responded for this long. The value must be the same on
  // all replicas of a set.
  uint32_t election_timeout_ms = kElectionTimeoutMsDefault;
  // Called whenever this replica has become the primary and has started its server. It may be empty.
  std::function<std::unique_ptr<Companion>(server::BrickServer&)> start_companion{};
  // Whether to measure the load of the block device (see DiskMeter). Leave it disabled if several replicas share one
  // device, as they do in tests.
  bool meters_disk = false;
};

}  // namespace voldfs::replica
