#pragma once

#include <array>
#include <cstdint>
#include <memory>

#include "brick/replica/replica.h"
#include "brick/server/brick_server.h"
#include "tests/lib/replica_set.h"

namespace voldfs::test {

// A replica set in the test's own process.
class EmbeddedReplicas final : public ReplicaSet {
 public:
  // `options`: what all replicas have in common.
  EmbeddedReplicas(const dht::BrickEntry& brick, Replicas replicas, replica::ReplicaOptions options);
  ~EmbeddedReplicas() override { kill_all(); }

  void stop(size_t index) override;
  void kill(size_t index) override;
  bool is_running(size_t index) override { return replicas_.at(index) != nullptr; }
  nlohmann::json brick_status(size_t index) override;

  replica::Replica& at(size_t index) { return *replicas_.at(index); }
  // Kills it. At its next start its host has another boot id. What a disk would have lost is still there.
  void crash_host(size_t index);

 private:
  void launch(size_t index, bool is_first) override;

  const replica::ReplicaOptions options_;
  std::array<Id, kReplicasMax> boots_{};  // none: the machine's
  std::array<std::unique_ptr<replica::Replica>, kReplicasMax> replicas_;
};

}  // namespace voldfs::test
