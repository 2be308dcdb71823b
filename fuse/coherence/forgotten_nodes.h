#pragma once

#include <cstdint>
#include <deque>
#include <mutex>

#include "dht/node/node.h"

namespace voldfs::fuse {

// The nodes that the kernel has forgotten last. For a process or an NFS server that has a file handle
// (name_to_handle_at(2), knfsd), the kernel may ask for them again, by the number that they had. Any thread; mutex_ is
// a leaf lock.
class ForgottenNodes {
 public:
  void note(dht::NodeTable& nodes, dht::NodePtr node);
  // The node that has this number, whether the kernel still knows it or not; null: it is gone, and the handle is stale.
  // Looks at all of them.
  dht::NodePtr find(dht::NodeTable& nodes, uint64_t number);

 private:
  static constexpr size_t kMax = 8'192;

  std::mutex mutex_;
  std::deque<dht::NodePtr> nodes_;  // guarded by mutex_; the oldest first
};

}  // namespace voldfs::fuse
