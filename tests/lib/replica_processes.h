#pragma once

#include <array>
#include <memory>
#include <string>
#include <vector>

#include "tests/lib/hosts.h"
#include "tests/lib/mount.h"
#include "tests/lib/replica_set.h"
#include "tests/lib/spawner.h"

namespace voldfs::test {

// A replica set of real voldbrick processes. It asks them over their unix sockets, which no partition cuts.
class ReplicaProcesses final : public ReplicaSet {
 public:
  struct Options {
    Id volume;
    std::vector<std::string> flags;  // of voldbrick; --map is among them
    size_t descriptors = 0;          // as of Process
    const Hosts* hosts = nullptr;    // replica N runs on host N; null: all on the test's loopback
  };
  ReplicaProcesses(const dht::BrickEntry& brick, Replicas replicas, Spawner& spawner, Options options);

  void stop(size_t index) override;
  void kill(size_t index) override;
  bool is_running(size_t index) override;
  nlohmann::json brick_status(size_t index) override;

  Process& process(size_t index) { return *processes_.at(index); }
  // As start(). False: it has refused, with exit status 1.
  bool try_start(size_t index);
  void freeze(size_t index);
  void thaw(size_t index);
  // Sends a kReplicaCommand. Returns the answer, which has the key "error" if there is none.
  nlohmann::json command(size_t index, const nlohmann::json& request);

 private:
  void launch(size_t index, bool is_first) override;
  bool is_frozen(size_t index);

  Spawner& spawner_;
  bool may_refuse_ = false;
  const Options options_;
  std::array<std::unique_ptr<Process>, kReplicasMax> processes_;
};

}  // namespace voldfs::test
