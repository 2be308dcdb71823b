#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "tests/mount/snapshot_site.h"

namespace voldfs::test {

// A volume with snapshots, each of whose bricks and replicas has a disk of its own, and what can befall them. Failures
// are gtest's, and a failed test prints the logs. One thread.
class SnapshotServers {
 public:
  struct Options {
    size_t bricks = 2;
    Replicas replicas = Replicas::kNone;
    std::string file_system = "ext4";
    uint64_t disk_mib = 2'048;
  };
  struct Server {
    size_t brick = 0, replica = 0;
  };
  explicit SnapshotServers(const Options& options);
  ~SnapshotServers();
  SnapshotServers(const SnapshotServers&) = delete;
  SnapshotServers& operator=(const SnapshotServers&) = delete;

  MountedVolume& volume() { return volume_; }
  SnapshotSite& site() { return site_; }
  size_t bricks() const { return site_.map().bricks.size(); }
  std::vector<Server> all() const;
  Server primary(size_t brick);
  std::filesystem::path disk(Server server) const;

  void stop(Server server);
  void kill(Server server) { process(server).kill_hard(); }
  // `commits_journal`: the disks have all changes of metadata, and only data is lost.
  void cut_power(const std::vector<Server>& servers, bool commits_journal = false);
  void replace_disk(Server server);
  // Starts all that are down, and waits until they have healed and scrubbed.
  void restore();

  void grow();  // adds a brick, once, and starts a rebalance
  void await_rebalance();

  // $d is the disk's mount point, and $d.img its image.
  void run_at(Server server, const std::string& script);
  void run_unmounted(Server server, const std::string& script);
  void run(const std::string& script);

 private:
  Process& process(Server server);

  MountedVolume volume_;
  SnapshotSite site_{volume_};
  Spawner spawner_;  // in the mount namespace that the volume has entered
};

}  // namespace voldfs::test
