#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "brick/replica/role/replica_options.h"

namespace voldfs::replica {

// One replica of a replicated brick: a primary, a secondary or a witness (docs/design/replication.md). Several may live
// in one process. start(), stop() and kill() are for one thread, the rest for any.
class Replica {
 public:
  // Makes the directory a replica first if the options say so. Returns when it listens, and before any election.
  static Explained<std::unique_ptr<Replica>> start(ReplicaOptions options);
  ~Replica();  // stop(), if nobody did
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;

  // Hands the primary's role over, leaves the view, and syncs the disk. It needs no heal if it returns soon.
  void stop();
  // For tests: as kill -9.
  void kill();

  uint16_t port() const;
  std::string status() const;  // JSON, as kStatus answers
  std::string prometheus() const;
  std::string command(std::string_view json);  // as kReplicaCommand answers
  // For tests. Null unless it is the primary; valid until its term ends.
  server::BrickServer* server();

 private:
  class Impl;
  explicit Replica(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::replica
