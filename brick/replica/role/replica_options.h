#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "brick/replica/role/limits.h"
#include "brick/server/brick_server.h"

namespace voldfs::replica {

// What runs beside a brick's server, as a client of the volume. It is destroyed after the server has stopped.
class Companion {
 public:
  virtual ~Companion() = default;
  virtual void ask_to_stop() = 0;  // does not wait
};

struct ReplicaOptions {
  server::BrickServerOptions server;
  bool is_first = false;  // with server.store.init: found the set (setup.h)
  // After so long without a primary another one is elected. It must be the same on all replicas of a set.
  uint32_t election_timeout_ms = kElectionTimeoutMsDefault;
  // Called whenever this replica has become the primary. May be empty.
  std::function<std::unique_ptr<Companion>(server::BrickServer&)> start_companion{};
  // Off where replicas share a device, as in tests.
  bool meters_disk = false;
};

}  // namespace voldfs::replica
