#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <unordered_map>
#include <utility>

#include "brick/replica/tree/item.h"
#include "brick/replica/util/lock_order.h"
#include "brick/replica/util/task_queue.h"

namespace voldfs::replica {

// Starts the write-back of files long before the kernel would. Otherwise dirty pages pile up until the kernel throttles
// the thread that applies all updates. See limits.h for when. Any thread.
class PageFlusher {
 public:
  // `submit` hands a file's dirty pages to the disk, and blocks while that is busy. It runs on this object's thread.
  explicit PageFlusher(std::function<void(const InodeKey&)> submit) : submit_(std::move(submit)) {}
  ~PageFlusher() { is_stopping_ = true; }
  PageFlusher(const PageFlusher&) = delete;
  PageFlusher& operator=(const PageFlusher&) = delete;

  void note(const InodeKey& file, uint64_t bytes);
  // Bytes that are due and not yet submitted. The primary bounds this by delaying writers.
  uint64_t backlog_bytes() const { return backlog_bytes_.load(std::memory_order_relaxed); }

 private:
  void enqueue(const InodeKey& file, uint64_t bytes);

  const std::function<void(const InodeKey&)> submit_;
  std::atomic<uint64_t> backlog_bytes_ = 0;
  std::atomic<bool> is_stopping_ = false;

  Mutex<LockLevel::kAboveLeaf> mutex_;                                 // guards the next two
  std::unordered_map<InodeKey, uint64_t, store::InodeKeyHash> dirty_;  // not yet due
  uint64_t dirty_bytes_ = 0;
  TaskQueue due_{"page_flusher", 1};
};

}  // namespace voldfs::replica
