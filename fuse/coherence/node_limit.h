#pragma once

#include <atomic>

#include "brick/base/task_pool.h"
#include "dht/node/node.h"
#include "dht/volume.h"
#include "fuse/coherence/kernel.h"
#include "fuse/options/mount_behaviour.h"

namespace voldfs::fuse {

// Bounds how many nodes the kernel makes us keep. It keeps what it has once looked up until memory is short, and each
// of these files and directories has a node here. Beyond lru-limit= it is asked to forget those that it has not asked
// for lately and that nobody uses. On a thread of its own, which may have to wait for a directory that another thread
// has locked. Any thread.
class NodeLimit {
 public:
  NodeLimit(const KernelLink& link, dht::Volume& volume, const MountBehaviour& behaviour);
  // Call before the kernel is told of a node that it does not have.
  void note_new();

 private:
  void forget_oldest();
  bool prune(const std::vector<uint64_t>& numbers) const;
  void take_name(dht::NodePtr node) const;

  const KernelLink link_;
  dht::Volume& volume_;
  const bool keeps_names_;
  const bool can_prune_;
  const size_t max_;
  std::atomic<size_t> new_ = 0;
  TaskPool later_;
};

}  // namespace voldfs::fuse
