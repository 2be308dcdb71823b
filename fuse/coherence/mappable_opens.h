#pragma once

#include <cstdint>
#include <memory>
#include <unordered_map>

#include "brick/base/mutex.h"
#include "dht/node/node.h"
#include "fuse/coherence/page_writes.h"

namespace voldfs::fuse {

// Counts, for each file, the opens that can be mapped shared and writable. A file without such an open has no dirty
// page in the kernel, because a mapping keeps its open until its pages are written back. Any thread.
class MappableOpens {
 public:
  // The node must live until the matching remove().
  void add(const dht::Node& node) {
    const MutexLock lock(mutex_);
    ++files_[&node].opens;
  }

  // REQUIRES: an add() of the node that no remove() has matched yet.
  void remove(const dht::Node& node) {
    const MutexLock lock(mutex_);
    if (--files_.at(&node).opens == 0) files_.erase(&node);
  }

  [[nodiscard]] bool has(const dht::Node& node) const {
    const MutexLock lock(mutex_);
    return files_.contains(&node);
  }

  // Null unless has(node). All callers get the same one for as long as that stays so.
  [[nodiscard]] std::shared_ptr<PageWrites> page_writes(const dht::Node& node) {
    const MutexLock lock(mutex_);
    const auto file = files_.find(&node);
    if (file == files_.end()) return nullptr;
    if (!file->second.page_writes) file->second.page_writes = std::make_shared<PageWrites>();
    return file->second.page_writes;
  }

 private:
  struct File {
    uint32_t opens = 0;
    std::shared_ptr<PageWrites> page_writes;
  };

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::unordered_map<const dht::Node*, File> files_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::fuse
