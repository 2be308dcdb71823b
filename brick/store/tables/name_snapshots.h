#pragma once

#include <cstdint>
#include <ctime>
#include <list>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"
#include "brick/base/result.h"

namespace voldfs::store {

// The position behind a name in a replicated brick's listing: 53 bits of its XXH3, at least 2.
uint64_t position_of_name(std::string_view name);

// The names of a directory at one time, in the order of their positions. Constant.
class NameSnapshot {
 public:
  using Hash = uint64_t (*)(std::string_view name);
  struct Entry {
    uint64_t position;
    uint64_t name_offset;
  };

  static Result<std::shared_ptr<const NameSnapshot>> take(int dir, Hash hash);

  std::span<const Entry> behind(uint64_t position) const;
  const char* name(const Entry& entry) const { return &names_[entry.name_offset]; }
  uint8_t type(const Entry& entry) const { return static_cast<uint8_t>(names_[entry.name_offset - 1]); }  // DT_*
  size_t count() const { return entries_.size(); }
  size_t bytes() const { return names_.capacity() + entries_.capacity() * sizeof(Entry); }

  bool has_ctime(const timespec& ctime) const {
    return ctime.tv_sec == ctime_.tv_sec && ctime.tv_nsec == ctime_.tv_nsec;
  }
  // It was taken in the same tick of the clock as a change, so a further change may have left the ctime as it was.
  bool is_racy() const { return is_racy_; }

 private:
  std::vector<Entry> entries_;
  std::string names_;  // for each: its type, the name, NUL
  timespec ctime_{};   // the directory's, before it was read
  bool is_racy_ = false;
};

// Keeps the snapshots of the directories that are being listed. Any thread.
//
// A listing must show every name that exists from its beginning to its end. So it begins with a current snapshot, and
// may go on with any later one. A directory's snapshot is only ever replaced by a later one.
class NameSnapshots {
 public:
  struct Options {
    size_t bytes_max = size_t{128} << 20;  // beyond: the least recently used go, but for the last `kept_min`
    size_t kept_min = 4;                   // a directory that is larger than the cache must not be read for each page
    size_t renewed_names_max = 2048;       // a changed directory of up to so many is read again also within a listing
    int64_t idle_ms = 60'000;              // unused for so long, a snapshot goes
    NameSnapshot::Hash hash = position_of_name;
  };
  struct Found {
    std::shared_ptr<const NameSnapshot> snapshot;
    bool is_outdated = false;  // it may lack names
  };

  NameSnapshots() = default;
  explicit NameSnapshots(const Options& options) : options_(options) {}

  // `dir`: a descriptor of the directory `id`.
  Result<Found> find(const Id& id, int dir, bool begins_listing);
  void drop_idle();
  size_t bytes() const;

 private:
  struct Slot {
    Mutex<LockLevel::kUnordered> mutex;  // held while the directory is read; taken before mutex_
    std::shared_ptr<const NameSnapshot> snapshot GUARDED_BY(mutex);
  };
  struct Use {
    Id id;
    std::shared_ptr<Slot> slot;
    size_t bytes = 0;
    int64_t used_ms = 0;
  };

  std::shared_ptr<Slot> use(const Id& id);
  void account(const Id& id, const Slot& slot) REQUIRES(slot.mutex);
  void drop(std::list<Use>::iterator use) REQUIRES(mutex_);

  const Options options_{};
  // No other lock is taken while it is held.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::list<Use> uses_ GUARDED_BY(mutex_);  // the least recent first
  std::unordered_map<Id, std::list<Use>::iterator> by_id_ GUARDED_BY(mutex_);
  size_t bytes_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::store
