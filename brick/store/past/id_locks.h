#pragma once

#include <algorithm>
#include <array>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"

namespace voldfs::store::past {

// Locks by id, and lets a reader do without the lock as long as nobody takes it. Any thread.
class IdLocks {
 public:
  using Ids = std::array<Id, 4>;  // some may be none, or equal

  // Takes all of its ids at once, so two of these cannot deadlock.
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

  // Returns what `read` would under the id's lock. That is taken only for a second run, which finds the caches warm.
  template <class Read>
  auto read(const Id& id, const Read& read) {
    const uint64_t before = version_when_free(id);
    auto result = read();
    if (version_when_free(id) == before) return result;
    const Guard guard(*this, {id});
    return read();
  }

 private:
  static constexpr size_t kVersions = 1024;

  bool is_held(const Id& id) const REQUIRES(mutex_) { return std::ranges::find(held_, id) != held_.end(); }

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
  std::vector<Id> held_ GUARDED_BY(mutex_);  // four for each thread at most
  std::array<uint64_t, kVersions> versions_ GUARDED_BY(mutex_){};
};

}  // namespace voldfs::store::past
