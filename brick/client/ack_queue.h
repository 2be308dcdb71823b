#pragma once

#include <sys/eventfd.h>

#include <cstdint>
#include <thread>
#include <utility>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/unique_fd.h"
#include "brick/wire/ops.h"

namespace voldfs::client {

// Acknowledgements on their way to the thread of a control connection. A recall of a name may complete on another
// thread, after later notifications or after the connection is lost. Any thread may add; one thread does the rest.
class AckQueue {
 public:
  // Starts the queue of a new connection and returns its number. The brick repeats what was not acknowledged.
  uint64_t begin_connection() {
    const MutexLock lock(mutex_);
    ready_.clear();
    sender_ = std::this_thread::get_id();
    return ++connection_;
  }

  // Ignores the acknowledgement if a later connection has begun.
  void add(uint64_t connection, const wire::AckKeepBody& ack) {
    const MutexLock lock(mutex_);
    if (connection != connection_) return;
    ready_.push_back(ack);
    if (std::this_thread::get_id() == sender_ || std::exchange(is_signalled_, true)) return;
    ::eventfd_write(wake_.get(), 1);
  }

  std::vector<wire::AckKeepBody> take() {
    const MutexLock lock(mutex_);
    eventfd_t ignored = 0;
    if (std::exchange(is_signalled_, false)) ::eventfd_read(wake_.get(), &ignored);
    return std::exchange(ready_, {});
  }

  // Readable when another thread has added something since take().
  int wake_fd() const { return wake_.get(); }

 private:
  const unique_fd wake_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  // No other lock is taken while it is held.
  Mutex<LockLevel::kUnordered> mutex_;
  std::vector<wire::AckKeepBody> ready_ GUARDED_BY(mutex_);
  uint64_t connection_ GUARDED_BY(mutex_) = 0;
  std::thread::id sender_ GUARDED_BY(mutex_);
  bool is_signalled_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::client
