#pragma once

#include <algorithm>
#include <cstdint>

#include "brick/base/mutex.h"

namespace voldfs::fuse {

// Recognizes the truncation that the kernel sends after an O_DIRECT write that was to extend the file has failed
// (fs/fuse/file.c, fuse_direct_IO). It goes to the size that the kernel knew, and so would cut off what another mount
// has written since. One for each open. Any thread; the mutex is a leaf.
class FailedWrite {
 public:
  // An O_DIRECT write up to `end` has succeeded.
  void note_written(uint64_t end) {
    const MutexLock lock(mutex_);
    written_end_ = std::max(written_end_, end);
  }

  // An O_DIRECT write up to `end` has failed for this thread.
  void note_failed(uint32_t thread, uint64_t end) {
    const MutexLock lock(mutex_);
    failed_end_ = thread == thread_ ? std::max(failed_end_, end) : end;
    thread_ = thread;
  }

  // Call for each truncation through the open. True: it may be the kernel's. It looks like an ftruncate(2), so it may
  // also be the application's. `size_at_open` and what was written since are the least that the kernel knew.
  bool may_cause(uint32_t thread, uint64_t size, uint64_t size_at_open) {
    const MutexLock lock(mutex_);
    const uint64_t known_end = was_truncated_ ? written_end_ : std::max(written_end_, size_at_open);
    const bool follows = thread == thread_ && known_end <= size && size < failed_end_;
    failed_end_ = 0;
    written_end_ = std::min(known_end, size);
    was_truncated_ = true;
    return follows;
  }

 private:
  Mutex<LockLevel::kLeaf> mutex_;
  uint64_t written_end_ GUARDED_BY(mutex_) = 0, failed_end_ GUARDED_BY(mutex_) = 0;
  uint32_t thread_ GUARDED_BY(mutex_) = 0;
  bool was_truncated_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::fuse
