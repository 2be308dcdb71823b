#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <unordered_map>

#include "brick/base/unique_fd.h"
#include "dht/later.h"
#include "dht/volume.h"

namespace voldfs::fuse {

struct Mount;

// What the kernel keeps of the mount: attributes, names, pages. Taking something back never waits for an operation in
// flight. The precise invalidation of a name (FUSE_NOTIFY_INVAL_ENTRY) would: it takes the directory's lock, which the
// kernel holds while it waits for our answer to a create there, and that answer may wait for another client in the same
// position. So attributes are invalidated one by one (pages follow before the next read), but names all at once, by the
// epoch that each dentry is compared with (fs/fuse/dir.c, fuse_dentry_revalidate): the kernel asks for them again when
// it next uses them. Any thread.
class KernelCaches final : public dht::Caches {
 public:
  // `device`: a descriptor of the mount's /dev/fuse, for this object alone. The mount outlives this.
  KernelCaches(unique_fd device, const Mount& mount) : device_(std::move(device)), mount_(mount) {}

  // Whether the kernel has epochs (6.16 and later). Without them names may not be kept on a lease.
  bool can_drop_names();

  void drop_attributes(const dht::NodePtr& node) override;
  void drop_open(const dht::NodePtr& node) override;
  void drop_names(const Id& directory) override;
  void drop_all() override;
  // As drop_attributes(), but waits for no inode: the caller may have the reply in hand that makes it (late_reply.h).
  void drop_late(const dht::NodePtr& node);
  // Call before a read is told `now`, of a file that is open through the daemon: it is not to find a page that is
  // older. Waits for pages that are being read or written. May change what it is to be told. Errors: of a read. A
  // worker's thread. `asked_ms`: when it got the request, by CLOCK_BOOTTIME.
  Result<void> drop_old_pages(const dht::OpenFilePtr& file, dht::Entry& now, int64_t asked_ms,
                              const dht::Caller& caller);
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
  bool advance_epoch();
  Result<void> extend(const dht::OpenFilePtr& file, uint64_t size, const dht::Caller& caller);
  void verify(const dht::OpenFilePtr& file, dht::KernelPages& pages);
  void end_verifying(uint64_t ticket);
  bool invalidate(const dht::NodePtr& node, int64_t start, int64_t size = 0);  // start -1: none; size 0: to the end

  struct Waiter {
    uint32_t thread;
    std::function<void()> then;
  };

  const unique_fd device_;
  const Mount& mount_;
  dht::Later later_;
  std::mutex mutex_;
  bool stopped_ = false;                                                 // guarded by mutex_
  std::unordered_map<uint64_t, Waiter> waiters_;                         // guarded by mutex_; by ticket
  std::unordered_map<uint16_t, std::unique_ptr<dht::Later>> verifiers_;  // guarded by mutex_; by brick
};

}  // namespace voldfs::fuse
