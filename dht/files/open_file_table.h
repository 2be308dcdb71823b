#pragma once

#include <memory>
#include <unordered_map>
#include <unordered_set>
#include <functional>
#include <atomic>

#include "brick/base/mutex.h"
#include "brick/base/task_pool.h"
#include "dht/files/lock_waits.h"
#include "dht/files/open_file.h"
#include "dht/route/deferred.h"

namespace voldfs::dht {

// The opens of a mount. A brick loses them and their locks when it restarts, and gets them back from here. Any thread;
// mutex_ comes before the locks of Node and TaskPool.
class OpenFileTable {
 public:
  // Updates a node's location by its name.
  using Relocate = std::function<Result<void>(const NodePtr& node, const Caller& caller)>;

  OpenFileTable(Topology& topology, Rpc& rpc, ReleaseQueue& releases, LockWaits& locks, Relocate relocate)
      : topology_(topology), rpc_(rpc), releases_(releases), locks_(locks), relocate_(std::move(relocate)) {}

  // For an open that a brick has just answered. `entry`: the body of `reply`, whose descriptor is taken over.
  OpenFilePtr add(const NodePtr& node, wire::Reply& reply, const wire::EntryBody& entry, uint32_t flags,
                  const Caller& opener);
  // Ends an open. The brick hears of it a little later. REQUIRES: its locks are dropped.
  void release(const OpenFilePtr& file);
  // The open is not to be reclaimed any more.
  void remove(const OpenFile& file);

  // Opens and locks again what was open at the subvolume, as client::Notifications::reclaim.
  bool reclaim(SubvolumeId ordinal, bool lost);

  // A file has moved: opens its copy, takes the locks there, and closes the original (docs/design/rebalance.md).
  Result<void> follow(const wire::Link& copy, const Caller& caller);
  // The same in the background. The brick asks again if it fails.
  void follow_later(const wire::Link& copy);
  // For an open that its brick has lost, of a file that has moved since. ESTALE: it has not.
  Result<void> find_again(OpenFile& file, const Caller& caller);
  void stop() { later_.stop(); }

 private:
  std::vector<OpenFilePtr> all_files();
  Result<void> follow_all(const Id& id, SubvolumeId brick, const wire::Handle& handle);
  Result<void> follow_one(OpenFile& file, SubvolumeId brick, const wire::Handle& handle);

  Topology& topology_;
  Rpc& rpc_;
  ReleaseQueue& releases_;
  LockWaits& locks_;
  const Relocate relocate_;

  Mutex<LockLevel::kUnordered> following_;  // held across the requests of follow(); before mutex_
  std::atomic<uint64_t> reclaims_ = 0;      // calls of reclaim()
  Mutex<LockLevel::kUnordered> mutex_;
  std::unordered_map<const OpenFile*, std::weak_ptr<OpenFile>> files_ GUARDED_BY(mutex_);
  std::unordered_set<Id> to_follow_ GUARDED_BY(mutex_);  // what follow_later() has queued
  TaskPool later_;                                       // last: its thread uses all of the above
};

}  // namespace voldfs::dht
