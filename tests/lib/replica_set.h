#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/config/replica_entry.h"
#include "dht/map/volume_map.h"
#include "tests/lib/loopback.h"

namespace voldfs::test {

enum class Replicas : uint8_t { kNone, kTwo, kArbiter, kThree };

// VOLDFS_TEST_REPLICAS: 2, arbiter or 3. Another value ends the process.
Replicas replicas_of_environment();

// The replicas of one brick of a test, numbered from 0 in the map's order. A subclass runs them. One thread at a time.
class ReplicaSet {
 public:
  // The first replica is the brick itself. The directories of the others lie beside it.
  ReplicaSet(const dht::BrickEntry& brick, Replicas replicas);
  // Fails the test if a replica reports damage, unless expect_damage() was called.
  virtual ~ReplicaSet();
  ReplicaSet(const ReplicaSet&) = delete;
  ReplicaSet& operator=(const ReplicaSet&) = delete;

  size_t size() const { return entries_.size(); }
  const std::vector<ReplicaEntry>& entries() const { return entries_; }
  std::filesystem::path path(size_t index) const { return entries_.at(index).path; }
  // Reserves a directory and a port for one more. The test puts the entry into the map, and starts it.
  ReplicaEntry add(bool is_witness = false);

  void expect_damage() { expects_damage_ = true; }

  // Returns once the replica answers. An empty directory is initialized.
  void start(size_t index);
  virtual void stop(size_t index) = 0;
  virtual void kill(size_t index) = 0;
  virtual bool is_running(size_t index) = 0;
  // Kills it and empties its directory.
  void wipe(size_t index);
  void start_all();  // those that do not run
  void kill_all();

  // The whole status document, and its key "replica". An empty object: it does not answer.
  virtual nlohmann::json brick_status(size_t index) = 0;
  nlohmann::json status(size_t index);
  // What the primary says of this replica. An empty object: nothing.
  nlohmann::json peer_status(size_t index);
  std::string describe();  // every status, for the message of a failed test

  std::optional<size_t> find_primary();  // the one that serves now
  // Waits until one serves. If none does, the test fails.
  size_t primary();
  size_t last_primary() const { return last_primary_; }  // asks nobody; any thread
  size_t secondary();                                    // a running data replica other than the primary

  // Waits until the voters are those of the map, and all its data replicas are in sync. False: the time is over.
  [[nodiscard]] bool await_settled();
  // The same, and until they rest at one position. Killed now, they have equal trees.
  [[nodiscard]] bool await_idle();
  // Waits until it has settled, and no sweep and no repair is due.
  [[nodiscard]] bool await_swept();
  std::function<void()> meanwhile;  // those three call it between two looks; may be empty

 protected:
  virtual void launch(size_t index, bool is_first) = 0;
  void set_host(size_t index, const std::string& host) { entries_.at(index).host = host; }

 private:
  // Of the replicas in sync. Empty: the set has not settled.
  std::vector<nlohmann::json> settled_positions();

  std::vector<ReplicaEntry> entries_;
  std::vector<Loopback> ports_;
  bool is_founded_ = false, expects_damage_ = false;
  std::atomic<size_t> last_primary_ = 0;
};

}  // namespace voldfs::test
