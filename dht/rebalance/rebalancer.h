#pragma once

#include <atomic>
#include <memory>
#include <set>

#include "dht/rebalance/coordinator.h"
#include "dht/rebalance/task_run.h"

namespace voldfs::dht {

// Carries out the map's task for one brick, in passes (docs/design/rebalance.md). Blocking; one thread.
class Rebalancer {
 public:
  // REQUIRES: the volume's map has a task. `stop` ends a pass early.
  Rebalancer(Components& volume, SubvolumeId own, Pacer& pacer, const std::atomic<bool>& stop)
      : volume_(volume), pacer_(pacer), stop_(stop), coordinator_(volume.topology, volume.rpc, own, stop) {}

  enum class Next : uint8_t {
    kNothing,  // until the map changes
    kAtOnce,   // this pass has made progress
    kLater,    // what is left has to wait for something
    kSoon,     // clients may be waiting for an attempt that could not be ended
  };
  // Returns when another pass is due. Errors are in the brick's status.
  Next pass();

 private:
  Result<void> begin_run();
  Result<bool> work_as_job(Progress::Waiting& waiting);
  Result<bool> work(Progress::Waiting& waiting);
  void search_links_again();
  Result<bool> pass_over_files(Progress::Waiting& waiting);

  Components& volume_;
  Pacer& pacer_;
  const std::atomic<bool>& stop_;
  Coordinator coordinator_;

  // Of the present task.
  std::unique_ptr<TaskRun> run_;
  bool walks_all_ = true;  // otherwise the next pass looks only at again_
  std::set<Id> again_;
  Id link_floor_;
  uint64_t partly_found_ = 0;    // files, in this search for hard links
  int link_searches_ = 0;        // that have ended with such files
  bool has_progressed_ = false;  // in this pass
};

}  // namespace voldfs::dht
