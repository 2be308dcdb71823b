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

// Starts the write-back of files long before the kernel would. Otherwise dirty pages would accumulate until the kernel
// throttles the writing thread. On a secondary, one thread applies all updates, so that would stall every client.
//
// The Tree owns the flusher, and calls note() after each write. When enough bytes have accumulated (see
// kWriteBackFileBytes in limits.h), the file is due, and a background thread submits it. Any thread may call any
// method.
class PageFlusher {
 public:
  // `submit` starts the write-back of a file's dirty pages, and may block while the disk is busy. It runs as root on
  // the background thread.
  explicit PageFlusher(std::function<void(const InodeKey&)> submit) : submit_(std::move(submit)) {}

  // Counts `bytes` that were written to `file`. It does not wait for the disk.
  void note(const InodeKey& file, uint64_t bytes);
  // Returns the number of bytes that are due but not yet submitted. The primary limits this number on every replica by
  // delaying writers.
  uint64_t backlog_bytes() const { return backlog_bytes_.load(std::memory_order_relaxed); }

 private:
  void enqueue(const InodeKey& file, uint64_t bytes);

  const std::function<void(const InodeKey&)> submit_;
  std::atomic<uint64_t> backlog_bytes_ = 0;

  Mutex<LockLevel::kAboveLeaf> mutex_;
  // The bytes written to each file that is not due yet, and their sum.
  std::unordered_map<InodeKey, uint64_t, store::InodeKeyHash> dirty_ GUARDED_BY(mutex_);
  uint64_t dirty_bytes_ GUARDED_BY(mutex_) = 0;
  TaskPool due_{1, "page_flusher"};
};

}  // namespace voldfs::replica
