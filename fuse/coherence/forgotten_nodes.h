#pragma once

#include <cstdint>
#include <deque>
#include <mutex>

#include "dht/node/node.h"
#include "fuse/coherence/handle_table.h"

namespace voldfs::fuse {

// The nodes that the kernel has forgotten last. It forgets at once what it may not cache, and the next lookup is then
// answered from what the node knows. Any thread; mutex_ is a leaf lock.
class ForgottenNodes {
 public:
  // The oldest node leaves its trace in `handles`.
  void note(dht::NodeTable& nodes, HandleTable& handles, dht::NodePtr node);

 private:
  static constexpr size_t kMax = 8'192;

  std::mutex mutex_;
  std::deque<dht::NodePtr> nodes_;  // guarded by mutex_; the oldest first
};

}  // namespace voldfs::fuse
