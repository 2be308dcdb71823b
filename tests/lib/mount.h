#pragma once

#include <sys/types.h>

#include <filesystem>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/id.h"
#include "tests/lib/loopback.h"
#include "tests/lib/private_directory.h"
#include "tests/lib/replica_set.h"
#include "tests/lib/spawner.h"

namespace voldfs::test {

class EndlessRebalance;
class Hosts;
class ReplicaProcesses;

// A process of the test's own: killed by its pid when this object goes, and by the kernel when the test dies. Its
// crash fails the test. One thread.
class Process {
 public:
  // Looks for the program in the build's directory of programs. Output goes to the file.
  // `descriptors`: that it may have; 0: as many as the test. `network`: the file of its network namespace.
  Process(const std::string& program, const std::vector<std::string>& arguments, const std::filesystem::path& log,
          size_t descriptors = 0, const std::string& network = "");
  ~Process();
  Process(const Process&) = delete;
  Process& operator=(const Process&) = delete;

  pid_t pid() const { return pid_; }
  bool is_running();
  void kill_hard();                  // SIGKILL, and waits
  int terminate(int deadline_ms);    // SIGTERM, and waits; the exit status, -1 if it had to be killed
  std::string how_it_ended() const;  // "with status 1"; REQUIRES: it is not running

 private:
  bool reap(int options);

  const std::filesystem::path log_;
  pid_t pid_ = -1;
  int status_ = 0;
};

// A part of a test that runs in a process of its own, which is killed when this object goes. `run` returns its exit
// status.
class Child {
 public:
  explicit Child(const std::function<int()>& run);
  ~Child();
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;

  pid_t pid() const { return pid_; }
  void signal(int number);
  // The exit status; -1: still running at the deadline; 256: a signal has ended it.
  int wait(int deadline_ms);

 private:
  pid_t pid_;
};

// A volume of real voldbrick processes on directories of its own, with any number of mounts by real voldfs processes in
// the test's private mount namespace. Bricks listen on a unix socket too: mounts are local ones unless `transport=tcp`.
// At its end voldcheck(8) looks at the bricks, and fails the test if they are not as they should, unless it has failed
// already. It also compares the replicas, if there are any. Needs root and /dev/fuse. One thread, the one that made it.
class MountedVolume {
 public:
  struct Options {
    size_t bricks = 2;
    std::vector<std::string> brick_flags{};  // of voldbrick, beside those that it needs
    // By brick: on a file system of its own of that size; 0, or none: where the test is.
    std::vector<uint64_t> disk_mib{};
    int reserve_percent = 0;  // of each such disk, for root
    // These disks lie in disk_memory(). A file that fills it makes them lose what they write, except over blocks that
    // they have written before.
    bool disks_in_memory = false;
    size_t brick_descriptors = 0;  // that a brick may have; 0: as many as the test
    // Puts into a brick's directory what it is to adopt.
    std::function<void(size_t index, const std::filesystem::path&)> fill{};
    // Files and directories move between the bricks all the time. VOLDFS_TEST_REBALANCE=1 turns it on for every test.
    bool rebalances = false;
    // Each brick is a replica set, and what is said of a brick below means its primary. Each replica gets a disk.
    Replicas replicas = replicas_of_environment();
    // Replica N of each set runs on host N, and mounts on the last host. It outlives the volume.
    const Hosts* hosts = nullptr;
    // Of the disks: ext4, xfs or btrfs. Empty: ext4, or VOLDFS_TEST_FILE_SYSTEM, which also gives every brick a disk.
    std::string file_system{};
  };
  explicit MountedVolume(size_t bricks = 2) : MountedVolume(Options{.bricks = bricks}) {}
  explicit MountedVolume(const Options& options);
  ~MountedVolume();
  MountedVolume(const MountedVolume&) = delete;
  MountedVolume& operator=(const MountedVolume&) = delete;

  // Mounts the volume; returns the directory. `options`: of -o. `source`: instead of the map's file.
  std::filesystem::path mount(const std::string& options = "", const std::string& source = "");
  std::filesystem::path mount_on(size_t host, const std::string& options = "");  // of Options::hosts
  void unmount(size_t index);  // in the order of mount()
  size_t mounts_made() const { return mounts_.size(); }
  Process& client(size_t index) { return *mounts_[index].process; }
  std::filesystem::path brick_path(size_t index) const;
  std::filesystem::path disk_memory() const { return directory_ / "memory"; }
  Process& brick(size_t index);
  void kill_brick(size_t index);   // with replicas, another one takes over
  void take_down(size_t index);    // kills all its replicas
  void stop_brick(size_t index);   // stops all its replicas in order
  void start_brick(size_t index);  // also after a kill; waits until its set has settled
  // Prepare one more brick, and replicas for all bricks of a stopped plain volume. The test writes the map, and then
  // starts them.
  dht::BrickEntry add_brick();
  void replicate(dht::VolumeMap& map, Replicas replicas);
  bool is_replicated() const { return options_.replicas != Replicas::kNone; }
  ReplicaProcesses& replicas(size_t index) const { return *bricks_[index].replicas; }
  const std::string& file_system() const { return options_.file_system; }
  // Mounts the image `at`.img, after it has made an empty file system there if `is_new`.
  void mount_disk(const std::filesystem::path& at, bool is_new = false) const;

  void start_rebalance() { start_rebalance_(); }
  // REQUIRES: Options::rebalances, or start_rebalance().
  const EndlessRebalance& rebalance() const { return *rebalance_; }
  // Does nothing if none runs. check_bricks() calls it.
  void stop_rebalance();
  // Kills all bricks and has voldcheck(8) look at them. Returns how many errors it finds, without orphans if there may
  // be some; -1: it does not end, or cannot look.
  int check_bricks(bool may_have_orphans = false);
  // The status documents of the brick and of the mount, as an administrator gets them.
  nlohmann::json brick_status(size_t index) const;
  nlohmann::json mount_status(size_t index) const;
  // How many requests a mount's process has got from the kernel.
  uint64_t requests(size_t index, const std::string& operation) const;
  // Of all clients to the brick, local ones too; both ends notice. A test in which this never finds any fails.
  void cut_connections(size_t index);
  std::filesystem::path directory() const { return directory_; }
  std::filesystem::path map_file() const { return directory_ / "vol.json"; }
  // A directory of the local file system, for comparison.
  std::filesystem::path native() const { return directory_ / "native"; }
  std::string logs() const;  // of all processes, for a failed test's message

 private:
  struct Brick {
    std::filesystem::path path;
    Loopback reserved;  // its port, also while it is down
    std::string unix_socket;
    std::unique_ptr<Process> process;
    std::unique_ptr<ReplicaProcesses> replicas;  // instead of the process
  };
  struct Mount {
    std::filesystem::path path;
    std::unique_ptr<Process> process;
  };

  void make_disk(const std::filesystem::path& at, uint64_t mib);
  void add_replicas(size_t index, dht::BrickEntry& entry);
  std::filesystem::path start_mount(const std::string& options, const std::string& source, const std::string& network);
  void end(Mount& mount);
  // The lines of voldcheck's errors; none: it does not end, or cannot look.
  std::optional<std::vector<std::string>> kill_and_check(const std::filesystem::path& log);

  Options options_;
  const PrivateDirectory private_;
  const std::filesystem::path directory_ = private_.path();
  std::vector<std::filesystem::path> disks_;  // mount points
  std::optional<Spawner> spawner_;            // in the test's mount namespace; the bricks die with it
  std::vector<Brick> bricks_;
  std::vector<Mount> mounts_;
  std::unique_ptr<EndlessRebalance> rebalance_;
  std::function<void()> start_rebalance_;
  Id volume_;
  std::optional<size_t> connections_cut_;  // empty: nobody has tried
  bool is_checked_ = false;
  bool client_was_killed_ = false;  // it may have left a file that no name leads to (docs/design/namespace.md)
};

// What a test mounts with: VOLDFS_TEST_MOUNT_OPTIONS, by which all are run on either transport, and its own options.
std::string mount_options(const std::string& own);

// Whether a mount with these options alone has to use io_uring on this machine.
bool mounts_are_over_io_uring();

// Resident memory of a process, KiB.
uint64_t resident_kib(pid_t pid);

// Polls until the condition holds. False: the time is over.
bool wait_until(int deadline_ms, const std::function<bool()>& condition);

}  // namespace voldfs::test
