#pragma once

#include <atomic>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>
#include <functional>

#include "brick/server/brick_server.h"
#include "dht/volume.h"
#include "dht/components.h"
#include "tests/lib/loopback.h"
#include "tests/lib/private_directory.h"
#include "tests/lib/replica_set.h"

namespace voldfs::test {

class EmbeddedReplicas;

inline const dht::Caller kRoot{};

// The error of a Result; 0: none.
int code(const auto& result) { return result ? 0 : result.error().code; }

// A volume of several bricks and any number of mounts of it, in the test's process: real servers on kernel-chosen ports
// of 127.0.0.1, bricks in a private directory that goes with the cluster. One thread.
class Cluster {
 public:
  struct Options {
    size_t bricks = 2;
    uint32_t dir_copies = 2;
    uint32_t grace_ms = 500;            // a restarted brick waits so long for clients
    uint32_t down_timeout_ms = 10'000;  // requests to a brick that is down fail after this
    uint32_t lease_ms = 10'000;
    bool adopt = false;  // the bricks have files already (epoch 0); see brick_path()
    // Each brick is a replica set. brick(), brick_path(), kill() and reboot_host() then mean its primary, stop() all its
    // replicas, and restart() starts those that are down and waits until the set has settled.
    Replicas replicas = Replicas::kNone;
    uint32_t election_timeout_ms = 2'500;
  };

  // Ends the process with a message if the cluster cannot be had: there is nothing to test then.
  explicit Cluster(const Options& options);
  ~Cluster();
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  // A client of its own: another mount.
  std::unique_ptr<dht::Volume> mount();
  std::unique_ptr<dht::Volume> mount(client::OnBrickDown on_down, uint32_t down_timeout_ms);
  // As a brick's mover has it: without a cache, and it waits for no brick.
  std::unique_ptr<dht::Volume> mount_for_mover();
  const dht::VolumeMap& map() const { return map_; }

  // Bricks are named by ordinal, 1 to count().
  uint16_t count() const { return static_cast<uint16_t>(bricks_.size()); }
  server::BrickServer& brick(uint16_t ordinal);
  bool serves(uint16_t ordinal) const;
  bool is_replicated() const { return options_.replicas != Replicas::kNone; }
  EmbeddedReplicas& replicas(uint16_t ordinal) const { return *bricks_.at(ordinal - 1).replicas; }
  // Sends a kReplicaCommand. Returns the answer, which has the key "error" if there is none.
  nlohmann::json command(uint16_t ordinal, size_t replica, const nlohmann::json& request) const;
  std::filesystem::path brick_path(uint16_t ordinal) const;
  void stop(uint16_t ordinal);
  void kill(uint16_t ordinal);
  void restart(uint16_t ordinal);  // on the port that it had
  // The brick's host goes down, even while the brick serves, and comes back. (What a disk would have lost is still
  // there.)
  void reboot_host(uint16_t ordinal);
  // The brick has lost its disk, and is made anew on an empty one.
  void lose_disk(uint16_t ordinal);
  // Adds a brick, over which new directories are laid out too. Bricks and mounts hear of it. Returns its ordinal.
  uint16_t add_brick();
  // Makes the next version of the map. The bricks that serve hear of it, and tell their mounts.
  void change_map(const std::function<void(dht::VolumeMap&)>& change);
  const std::vector<uint8_t>& secret() const { return secret_; }
  // With Options::adopt: called once the test has put its files into the bricks' directories.
  void start_all();
  // Has the brick answer requests of this kind with the errno; 0: no longer.
  void fail_operation(uint16_t ordinal, wire::Op op, int error);
  void delay_operation(uint16_t ordinal, wire::Op op, uint32_t delay_ms);

  // Stops the bricks and has voldcheck read them. Returns what is wrong; empty: nothing. Replicas of the map are first
  // started and left to heal, and then compared too.
  std::string check();

  // A name in the directory of which the brick is the authority: "PREFIX0", "PREFIX1", ...
  std::string name_at(uint16_t ordinal, const dht::NodePtr& dir, const std::string& prefix = "n") const;

 private:
  struct Brick {
    std::filesystem::path path;
    Loopback reserved;  // its port, also while it is down
    Id boot;            // none: the machine's
    std::unique_ptr<server::BrickServer> server;
    std::unique_ptr<EmbeddedReplicas> replicas;  // instead of the server
  };
  server::BrickServerOptions server_options(uint16_t ordinal) const;
  Result<std::vector<std::byte>> ask(uint16_t ordinal, uint16_t port, wire::Op op, const std::string& text) const;
  void start(uint16_t ordinal, bool init, bool is_lost = false);
  void tell_map();
  dht::Target enlist_brick();  // in the map, without a layout
  std::filesystem::path map_file() const { return directory_ / "map.json"; }

  const Options options_;
  const PrivateDirectory private_;
  const std::filesystem::path directory_ = private_.path();
  std::vector<Brick> bricks_;
  dht::VolumeMap map_;
  std::vector<uint8_t> secret_;
};

// Makes a mount's client die after it has sent `requests` more: the last one's answer is lost too, and nothing is sent
// any more.
void die_after(dht::Volume& volume, int requests);
// Counts the requests that a mount sends on this thread: not those that it sends in the background after an operation.
class RequestCount {
 public:
  explicit RequestCount(dht::Volume& volume);
  ~RequestCount();
  int count() const { return *count_; }
  // Round trips: requests that are sent to several bricks at once count as one.
  int rounds() const { return static_cast<int>(dht::rounds_waited - rounds_before_); }

 private:
  const uint64_t rounds_before_ = dht::rounds_waited;
  dht::Volume& volume_;
  std::shared_ptr<std::atomic<int>> count_;
};

}  // namespace voldfs::test
