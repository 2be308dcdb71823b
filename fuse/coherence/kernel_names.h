#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <future>
#include <list>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/base/task_pool.h"
#include "fuse/coherence/kernel.h"
#include "fuse/coherence/name_table.h"

namespace voldfs::fuse {

// Takes single names back from the kernel (docs/design/name-recall.md).
//
// FUSE_NOTIFY_INVAL_ENTRY waits for the directory's lock. The kernel holds that lock while this mount answers a call in
// the directory, and the answer may wait for another mount in the same position. So each directory's notifications have
// a thread of their own, and a recall is complete when its notification has returned or when the name's validity has
// ended, whichever is first. Any thread; the mutex comes before the table's.
class KernelNames {
 public:
  using Done = std::function<void()>;
  struct Options {
    // False while a call may hold a directory's lock for long. A notification that waits for the lock would block all
    // further lookups in the directory, so the name runs out instead.
    std::function<bool()> may_wait_for_lock;
    bool can_expire = false;  // Kernel::Entry::kExpire
  };
  KernelNames(const KernelLink& link, Options options) : link_(link), options_(std::move(options)) {}
  ~KernelNames() { stop(); }
  KernelNames(const KernelNames&) = delete;
  KernelNames& operator=(const KernelNames&) = delete;

  NameTable& table() { return table_; }

  // These two complete later, because an invalidation may wait for a call of this mount: `done` is called once, on any
  // thread, perhaps before they return. REQUIRES: Grants::recalled(), so that no older reply reaches the kernel.

  // Another mount has changed what the name leads to. What is mounted on the name is unmounted.
  void drop(const dht::NodePtr& dir, std::string_view name, Done done);
  // Another mount has changed the owner. The kernel looks the node's names up again, and they stay.
  void expire_names_of(const dht::NodePtr& node, Done done);

  // Drops the dentry of a directory that has left the name, whether it is valid or not. Waits for that only briefly,
  // because the call in hand may hold the lock of `dir`.
  void drop_former(const dht::NodePtr& dir, std::string_view name, uint32_t thread);
  // Call before a lookup. A rename that held that lock has failed, and the kernel walks its paths once more, without
  // locks. Waiting here lets the drop come before the second try.
  void await_former(uint32_t thread);
  // Whether the kernel may still cache any name of the directory.
  bool has_names_in(const Id& dir);
  // Blocks until the kernel no longer takes the name to lead to anything but `object`: a recall has dropped the name,
  // or its validity has ended.
  void await_current(const Id& dir, std::string_view name, const Id& object);

  // Sends no more notifications, and waits for those under way. Call when the kernel's connection has ended.
  void stop();

 private:
  // Calls a recall's `done` the first time it is asked to.
  class Completion {
   public:
    explicit Completion(Done done) : done_(std::move(done)) {}
    void complete() {
      if (!is_complete_.exchange(true)) done_();
    }
    bool is_complete() const { return is_complete_; }

   private:
    const Done done_;
    std::atomic<bool> is_complete_ = false;
  };
  struct Invalidation {
    dht::NodePtr dir;
    std::string name;
    Kernel::Entry how;
    NameTable::Note note;
    std::shared_ptr<Completion> completion;
  };

  std::shared_ptr<Completion> complete_at(int64_t until, Done done);
  void enqueue(Invalidation invalidation);
  void drain(const dht::Node* dir);
  void send(const Invalidation& invalidation);

  const KernelLink link_;
  const Options options_;
  NameTable table_;
  Mutex<LockLevel::kUnordered> mutex_;
  ConditionVariable name_ended_;
  std::multiset<uint32_t> dropping_for_ GUARDED_BY(mutex_);  // the threads of drop_former()
  bool stopped_ GUARDED_BY(mutex_) = false;
  // A directory is in here while a thread works for it.
  std::unordered_map<const dht::Node*, std::deque<Invalidation>> queues_ GUARDED_BY(mutex_);
  std::list<std::future<void>> threads_ GUARDED_BY(mutex_);
  TaskPool timer_;
};

}  // namespace voldfs::fuse
