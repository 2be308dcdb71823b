#pragma once

#include <algorithm>
#include <array>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"

namespace voldfs::store::past {

// A set of exclusive locks, one for each 128-bit id, with optimistic reads. The snapshot store uses it mainly to
// protect the records of an inode (the files with its saved old versions), by the inode's id.
//
// A writer creates a Guard for all the ids that its change involves. A reader calls read(), which normally takes no
// lock, so that reading a snapshot does not delay changes of the live files. As in a seqlock, the reader compares a
// version counter before and after its work, and repeats the work if a writer intervened.
//
// Only the ids that are currently locked are stored, so no memory is needed for each inode. The locks are not
// recursive. Any thread may use the class.
class IdLocks {
 public:
  // The ids that one Guard locks. A rename needs the most: two directories and two inodes. Unused elements are the null
  // id (all zeros), and duplicates are allowed.
  using Ids = std::array<Id, 4>;

  // Holds the locks of some ids for its lifetime. The constructor waits until all of them are free and then takes them
  // together, so two threads that each hold one Guard cannot deadlock.
  class [[nodiscard]] Guard {
   public:
    Guard(IdLocks& locks, const Ids& ids) : locks_(locks), ids_(ids) { locks_.lock(ids_); }
    ~Guard() { locks_.unlock(ids_); }
    Guard(const Guard&) = delete;
    Guard& operator=(const Guard&) = delete;

   private:
    IdLocks& locks_;
    const Ids ids_;
  };

  // Calls `read`, and returns a result that is the same as if the id had been locked during the call. The first call
  // runs without the lock. If a writer may have locked the id meanwhile, that result is discarded and `read` runs again
  // under the lock. That second call is short, because the caches are warm by then. So `read` must be safe to repeat,
  // and must tolerate inconsistent data. The calling thread must not hold the id's lock.
  template <class Read>
  auto read(const Id& id, const Read& read) {
    const uint64_t before = version_when_free(id);
    auto result = read();
    if (version_when_free(id) == before) return result;
    const Guard guard(*this, {id});
    return read();
  }

 private:
  // Ids share this many version counters, by hash. A collision only causes an unnecessary second read.
  static constexpr size_t kVersions = 1024;

  bool is_held(const Id& id) const REQUIRES(mutex_) { return std::ranges::find(held_, id) != held_.end(); }

  // Waits until the id is not locked, and returns its version.
  uint64_t version_when_free(const Id& id) {
    MutexLock lock(mutex_);
    while (is_held(id)) unlocked_.wait(lock);
    return versions_.at(IdHash()(id) % kVersions);
  }

  void lock(const Ids& ids) {
    MutexLock lock(mutex_);
    while (std::ranges::find_first_of(held_, ids) != held_.end()) unlocked_.wait(lock);
    for (const Id& id : ids) {
      if (id.is_none()) continue;
      held_.push_back(id);
      ++versions_.at(IdHash()(id) % kVersions);
    }
  }

  void unlock(const Ids& ids) {
    const MutexLock lock(mutex_);
    for (const Id& id : ids) std::erase(held_, id);
    unlocked_.notify_all();
  }

  Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable unlocked_;
  // The locked ids. There are at most four for each thread, so a linear search is fast enough.
  std::vector<Id> held_ GUARDED_BY(mutex_);
  // A counter is incremented whenever an id that hashes to it is locked.
  std::array<uint64_t, kVersions> versions_ GUARDED_BY(mutex_){};
};

}  // namespace voldfs::store::past
