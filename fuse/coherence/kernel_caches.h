#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <unordered_map>

#include "brick/base/task_pool.h"
#include "dht/volume.h"
#include "fuse/coherence/kernel.h"
#include "fuse/coherence/kernel_pages.h"

namespace voldfs::fuse {

// Drops the kernel's pages of a file that another mount has changed. A recall never waits for an operation in flight:
// it invalidates the attributes (kernel_attributes.h), and the pages follow here, before the next read or lock. Any
// thread.
class KernelCaches {
 public:
  KernelCaches(const KernelLink& link, dht::Volume& volume) : link_(link), volume_(volume) {}

  // Call before a read is told `now`, of a file that is open through the daemon: it is not to find a page that is
  // older. Waits for pages that are being read or written. May change what it is to be told. Errors: of a read. A
  // worker's thread. `asked_ms`: when it got the request, by CLOCK_BOOTTIME.
  Result<void> drop_old_pages(const dht::OpenFilePtr& file, dht::Entry& now, int64_t asked_ms,
                              const dht::Caller& caller);
  // Call before any other reply with attributes. The kernel takes a larger size in before it drops the last page, and
  // a read in between would return that page's zeros as data. So the pages go first. A worker's thread.
  void drop_if_longer(const dht::Entry& now, const dht::Caller& caller);
  // For a file that has just been locked: calls `then` when no page in the kernel is older than this call. At once if
  // nobody else can have changed the file since the pages were read; otherwise on a thread for the file's brick,
  // because reads that wait for the brick may have pages locked. `ticket`: of the lock; `thread`: the application's,
  // which waits for `then`.
  void verify_pages(const dht::OpenFilePtr& file, uint64_t ticket, uint32_t thread, std::function<void()> then);
  // Call when a signal has come for the thread that waits. If it is being killed it reads no page any more, and `then`
  // is called now.
  void give_up_verifying(uint64_t ticket);
  // Verifies no more files.
  void stop_verifying();
  // Drops the kernel's pages of a range (size 0: from there on) right after the reply under way. The kernel holds these
  // pages locked until it has the reply, and over io_uring a reply leaves only when the worker is done.
  void drop_pages_soon(const dht::NodePtr& node, int64_t start, int64_t size = 0);

 private:
  Result<void> extend(const dht::OpenFilePtr& file, KernelPages& pages, uint64_t size, const dht::Caller& caller);
  void verify(const dht::OpenFilePtr& file, KernelPages& pages);
  void end_verifying(uint64_t ticket);
  struct Waiter {
    uint32_t thread;
    std::function<void()> then;
  };

  const KernelLink link_;
  dht::Volume& volume_;
  TaskPool later_;
  std::mutex mutex_;
  bool stopped_ = false;                                                 // guarded by mutex_
  std::unordered_map<uint64_t, Waiter> waiters_;                         // guarded by mutex_; by ticket
  TaskPool verifiers_;
};

}  // namespace voldfs::fuse
