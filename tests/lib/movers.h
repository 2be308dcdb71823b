#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "dht/rebalance/rebalancer.h"
#include "tests/lib/cluster.h"

// The tasks of a Cluster, as voldmgmt writes them into the map, and movers that a test runs pass by pass.
namespace voldfs::test {

void start_task(Cluster& cluster, dht::TaskKind kind, bool force = false);
// Starts a forced rebalance to a new layout with these weights, by ordinal.
void start_reshuffle(Cluster& cluster, const std::vector<uint32_t>& weights);
void start_removal(Cluster& cluster, uint16_t ordinal);
// Marks the leaving brick as gone, and stops it.
void commit_removal(Cluster& cluster, uint16_t ordinal);

// What the brick's mover has reported.
nlohmann::json report_of(Cluster& cluster, uint16_t ordinal);

// One brick's mover. One thread.
class SteppedMover {
 public:
  SteppedMover(Cluster& cluster, uint16_t ordinal);

  dht::Rebalancer::Next pass();
  dht::Components& components() { return volume_->components(); }

 private:
  Cluster& cluster_;
  const uint16_t ordinal_;
  const std::atomic<bool> stop_ = false;
  const std::unique_ptr<dht::Volume> volume_;
  Pacer pacer_;  // not the brick's, which a test may restart
  dht::Rebalancer rebalancer_;
};

// The movers of all bricks that serve. One thread.
class SteppedMovers {
 public:
  explicit SteppedMovers(Cluster& cluster);

  // One pass of each. Returns whether all have finished.
  bool pass();
  // Runs them until all have finished. Returns their reports if they do not; empty: they have.
  std::string finish();

  std::map<uint16_t, SteppedMover> each;

 private:
  Cluster& cluster_;
};

// Path to all that a move must keep: id, type, mode, owner, links, size, mtime, extended attributes and content.
using Snapshot = std::map<std::string, std::string>;
Snapshot snapshot_of(dht::Volume& volume);
// The paths in which they differ, with both values; empty: none.
std::string differences(const Snapshot& found, const Snapshot& expected);

}  // namespace voldfs::test
