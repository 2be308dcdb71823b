#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "brick/base/config/snapshot_list.h"
#include "brick/base/unique_fd.h"
#include "dht/volume.h"

namespace voldfs::dht {

// Keeps one worker (worker.h) running for a started mirror. It belongs to the SnapshotAgent of a brick, so the worker
// runs beside the root's home, follows its failovers, and needs no voldmgmt.
//
// The worker is a child process, because a large round or a hostile source must not be able to take the brick's memory
// or crash it. It gets its configuration through its standard input, and ends when that is closed. One thread at a time
// may use the supervisor.
class MirrorSupervisor {
 public:
  // `arguments` make this program call run_supervised_worker(). The first one is the program's name.
  explicit MirrorSupervisor(std::vector<std::string> arguments) : arguments_(std::move(arguments)) {}
  ~MirrorSupervisor() { stop(); }
  MirrorSupervisor(const MirrorSupervisor&) = delete;
  MirrorSupervisor& operator=(const MirrorSupervisor&) = delete;

  // Starts, replaces or ends the worker, as the volume's current list of snapshots demands. `volume` must have been
  // opened by open_for_snapshots() with the servers' key.
  Explained<void> supervise(Volume& volume, const SnapshotList& list);
  // Kills the worker if there is one.
  void stop();

 private:
  // Returns an error message if the worker has ended abnormally.
  std::string reap();
  Explained<void> spawn(const Volume& volume);

  const std::vector<std::string> arguments_;
  pid_t child_ = 0;
  unique_fd to_child_;
  // The client id of the child.
  Id writer_;
};

// The main function of the child process. Returns its exit code.
int run_supervised_worker();

}  // namespace voldfs::dht
