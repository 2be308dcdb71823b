#pragma once

#include <atomic>

#include "dht/util/later.h"
#include "dht/node/node.h"

namespace voldfs::fuse {

struct Mount;

// Bounds how many nodes the kernel makes us keep. It keeps what it has once looked up until memory is short, and each
// of these files and directories has a node here. Beyond lru-limit= it is asked to forget those that it has not asked
// for lately and that nobody uses. On a thread of its own, which may have to wait for a directory that another thread
// has locked. Any thread.
class NodeLimit {
 public:
  // The mount outlives this.
  explicit NodeLimit(const Mount& mount);
  // Call before the kernel is told of a node that it does not have.
  void note_new();

 private:
  void forget_oldest();
  bool prune(const std::vector<uint64_t>& numbers) const;
  void take_name(dht::NodePtr node) const;

  const Mount& mount_;
  const bool can_prune_;
  const size_t max_;
  std::atomic<size_t> new_ = 0;
  dht::Later later_;
};

}  // namespace voldfs::fuse
