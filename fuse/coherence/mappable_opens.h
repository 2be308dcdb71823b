#pragma once

#include <cstdint>
#include <mutex>
#include <unordered_map>

#include "dht/node/node.h"

namespace voldfs::fuse {

// Counts, for each file, the opens that can be mapped shared and writable. A file without such an open has no dirty
// page in the kernel, because a mapping keeps its open until its pages are written back. Any thread.
class MappableOpens {
 public:
  // The node must live until the matching remove().
  void add(const dht::Node& node) {
    const std::lock_guard lock(mutex_);
    ++opens_[&node];
  }

  // REQUIRES: an add() of the node that no remove() has matched yet.
  void remove(const dht::Node& node) {
    const std::lock_guard lock(mutex_);
    if (--opens_.at(&node) == 0) opens_.erase(&node);
  }

  [[nodiscard]] bool has(const dht::Node& node) const {
    const std::lock_guard lock(mutex_);
    return opens_.contains(&node);
  }

 private:
  mutable std::mutex mutex_;
  std::unordered_map<const dht::Node*, uint32_t> opens_;  // guarded by mutex_
};

}  // namespace voldfs::fuse
