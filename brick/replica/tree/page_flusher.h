#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <unordered_map>
#include <utility>

#include "brick/base/mutex.h"
#include "brick/base/task_pool.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// Starts the write-back of files long before the kernel would. Otherwise dirty pages pile up until the kernel throttles
// the thread that applies all updates. See limits.h for when. Any thread.
class PageFlusher {
 public:
  // `submit` hands a file's dirty pages to the disk, and blocks while that is busy. It runs on this object's thread.
  explicit PageFlusher(std::function<void(const InodeKey&)> submit) : submit_(std::move(submit)) {}

  void note(const InodeKey& file, uint64_t bytes);
  // Bytes that are due and not yet submitted. The primary bounds this by delaying writers.
  uint64_t backlog_bytes() const { return backlog_bytes_.load(std::memory_order_relaxed); }

 private:
  void enqueue(const InodeKey& file, uint64_t bytes);

  const std::function<void(const InodeKey&)> submit_;
  std::atomic<uint64_t> backlog_bytes_ = 0;

  Mutex<LockLevel::kAboveLeaf> mutex_;
  std::unordered_map<InodeKey, uint64_t, store::InodeKeyHash> dirty_ GUARDED_BY(mutex_);  // not yet due
  uint64_t dirty_bytes_ GUARDED_BY(mutex_) = 0;
  TaskPool due_{1, "page_flusher"};
};

}  // namespace voldfs::replica
