#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>
#include <optional>

#include "brick/base/mutex.h"
#include "brick/base/unique_fd.h"
#include "brick/server/state/change_logs.h"
#include "brick/server/state/holds.h"

namespace voldfs::server {

// What one brick's mover has going on here.
struct Claim {
  std::atomic<uint64_t> session = 0;  // the only one whose steps are taken; 0: none

  // It is held while the mover's steps run, and is taken before every other lock. It guards all members below. They
  // have no GUARDED_BY, because the steps reach them through a StepCall, where the analysis loses track of the lock.
  Mutex<LockLevel::kUnordered> running;
  Id attempt;  // whose holds these are; none: there are no holds
  std::vector<wire::HoldKey> keys;
  bool has_seen_restart = false;   // the holds are of an earlier process, which may have been killed within a step
  std::vector<unique_fd> dropped;  // large originals, whose blocks are freed after the release
  std::optional<int64_t> awaits_mounts_since_ms;  // to follow the moved files, without a break
  std::optional<uint64_t> new_paths_ended;        // at the last kLeftovers
};

// The directories of which no listing may begin, and whether a mount has said that it still lists them. Any thread.
class PausedListings {
 public:
  void pause(std::span<const Id> dirs) {
    const MutexLock lock(mutex_);
    is_listed_.clear();
    for (const Id& dir : dirs) is_listed_[dir] = false;
  }
  void note_listed(const Id& dir) {
    const MutexLock lock(mutex_);
    if (const auto found = is_listed_.find(dir); found != is_listed_.end()) found->second = true;
  }
  bool is_paused(const Id& dir) const {
    const MutexLock lock(mutex_);
    return is_listed_.contains(dir);
  }
  bool is_listed(const Id& dir) const {
    const MutexLock lock(mutex_);
    const auto found = is_listed_.find(dir);
    return found != is_listed_.end() && found->second;
  }

 private:
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::unordered_map<Id, bool> is_listed_ GUARDED_BY(mutex_);
};

// What a brick keeps for the movers of its volume. Any thread.
class MoverState {
 public:
  Holds holds;
  ChangeLogs logs;
  PausedListings listings;
  // Requests that rename or link a file on the disk. A walk of the brick can miss such a file.
  struct {
    std::atomic<uint64_t> begun = 0, ended = 0;
  } new_paths;

  // Valid for as long as this object.
  Claim& claim(uint16_t coordinator) {
    const MutexLock lock(mutex_);
    return claims_[coordinator];
  }

  // The progress of this brick's own mover, as JSON; empty: there is none.
  std::string report() const {
    const MutexLock lock(mutex_);
    return report_;
  }
  void set_report(std::string report) {
    const MutexLock lock(mutex_);
    report_ = std::move(report);
  }

 private:
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::map<uint16_t, Claim> claims_ GUARDED_BY(mutex_);
  std::string report_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::server
