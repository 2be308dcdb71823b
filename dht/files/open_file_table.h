#pragma once

#include <memory>
#include <mutex>
#include <unordered_map>

#include "dht/files/lock_waits.h"
#include "dht/files/open_file.h"
#include "dht/route/deferred.h"

namespace voldfs::dht {

// The opens of a mount. A brick loses them and their locks when it restarts, and gets them back from here. Any thread;
// the mutex is a leaf.
class OpenFileTable {
 public:
  OpenFileTable(Rpc& rpc, ReleaseQueue& releases, LockWaits& locks) : rpc_(rpc), releases_(releases), locks_(locks) {}

  // For an open that a brick has just answered. `entry`: the body of `reply`, whose descriptor is taken over.
  OpenFilePtr add(const NodePtr& node, wire::Reply& reply, const wire::EntryBody& entry, uint32_t flags,
                  const Caller& opener);
  // Ends an open, with the locks that are left on it. The brick hears of it a little later.
  void release(const OpenFilePtr& file, const Caller& caller);
  // The open is not to be reclaimed any more.
  void remove(const OpenFile& file);

  // Opens and locks again what was open at the subvolume, as client::Notifications::reclaim.
  bool reclaim(SubvolumeId ordinal, bool lost);

 private:
  Rpc& rpc_;
  ReleaseQueue& releases_;
  LockWaits& locks_;
  std::mutex mutex_;
  std::unordered_map<const OpenFile*, std::weak_ptr<OpenFile>> files_;  // guarded by mutex_
};

}  // namespace voldfs::dht
