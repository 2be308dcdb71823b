#pragma once

#include <atomic>
#include <compare>
#include <cstdint>
#include <utility>

#include "brick/base/id.h"
#include "brick/base/mutex.h"
#include "brick/base/range_set.h"
#include "brick/base/result.h"
#include "brick/replica/log/region.h"

namespace voldfs::replica {

// Says how much of each inode a comparison of the replicas' copies reads.
enum class Depth : uint8_t {
  kMetadata = 0,    // Attributes and directory entries.
  kUndigested = 1,  // Also the data of files that have no stored digest and have not changed recently.
  kAll = 2,         // Also the data of all files.
};

// A position in a walk through all inodes in the order of their keys. Everything before byte `offset` of the inode
// `key` has been compared.
struct WalkCursor {
  InodeKey key = kEndOfKeys;
  uint64_t offset = 0;

  auto operator<=>(const WalkCursor&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// The progress of one walk that reads file data, which can take days. All replicas store it, so that any later primary
// can resume the walk. The struct is written to disk and sent over the network as it is.
struct Pass {
  // Counts the passes of this kind, so that a newer pass replaces an older one.
  uint64_t number = 0;
  // Where the walk continues. Its key is kEndOfKeys if the pass is not running.
  WalkCursor next{};
  // The walk ends before this key. Later inodes were created after the pass started.
  InodeKey limit{};
  // These are in seconds since 1970. `ended_at` is 0 while the pass is running, and stays 0 if it is abandoned.
  int64_t began_at = 0, ended_at = 0;
  // How much has been compared so far.
  uint64_t inodes = 0, bytes = 0;
  // The number of replicas that take part.
  uint64_t copies = 0;
  // The replica whose copy wins a tie, or a null Id.
  Id source{};

  bool is_running() const { return next.key != kEndOfKeys; }
  bool is_before(const Pass& other) const { return std::pair(number, next) < std::pair(other.number, other.next); }
  bool operator==(const Pass&) const = default;
};

// The latest pass of each kind. The daily sweep has Depth::kUndigested, and the verification has Depth::kAll.
struct Passes {
  Pass daily, verification;

  // Keeps, for each kind, the pass that is further along.
  void merge(const Passes& other);
  bool operator==(const Passes&) const = default;
};
static_assert(sizeof(Passes) == 208);

// Records which background comparisons one replica needs, and how far they have come. There are three kinds:
//
// - A metadata sweep is needed after every start of the process, because anything may have happened to the disk while
//   the replica was offline. It can also be requested.
// - The daily sweep also reads the files that have no stored digest yet.
// - The verification reads all data, monthly or on request.
//
// A metadata sweep starts where the previous one stopped, and wraps around until it has covered every key. Frequent
// restarts therefore do not keep it from reaching the last inodes.
//
// Every data replica has a schedule, but only the primary runs comparisons. It queries and updates all schedules
// through a ComparisonGroup. The cursor and the passes are saved in the file `passes`, so they survive a failover and a
// restart. The class is thread-safe.
class SweepSchedule {
 public:
  // The next part of a sweep that a replica needs.
  struct Due {
    Depth depth = Depth::kMetadata;
    InodeKey from = kEndOfKeys;  // The key to continue from, or kEndOfKeys if no sweep is due.
  };

  // Creates the files of the schedule in `folder` for a new replica, which counts as just verified.
  static Result<void> create(int folder);
  // Loads the schedule. `folder` is a descriptor of .voldfs/replica, and must stay open while this object exists. If
  // the file is missing or damaged, only the saved positions are lost.
  explicit SweepSchedule(int folder);

  // Returns where the metadata sweep must continue. If the last sweep is finished and another has been requested, this
  // call starts it.
  Due due();
  // Requests a complete metadata sweep. If one is under way, the new one starts after it.
  void request();
  // Records that the inodes in [from, limit) have been compared. A comparison of any depth counts toward the metadata
  // sweep, but only one of Depth::kMetadata moves its cursor.
  void advance(Depth depth, const InodeKey& from, const InodeKey& limit);
  // Returns the keys that the metadata sweep has yet to cover.
  RangeSet<InodeKey> remaining() const;

  Passes passes() const;
  // Merges `passes` into the stored passes, saves the result, and returns it. A failure to save is only logged.
  Passes merge(const Passes& passes);
  // Returns whether the daily sweep is running or should start. It starts a day after the last daily sweep or
  // verification has ended. After a long sweep it waits four times as long as that sweep took, up to 30 days.
  bool is_daily_due() const;

  // Returns when the last sweep ended, or when the process started if none has ended since. The result is in seconds
  // since 1970, according to the current setting of the clock.
  int64_t swept_at() const;
  // Returns when the last verification ended, in seconds since 1970. Returns 0 if the date is unknown or more than a
  // day in the future, which makes a verification due.
  int64_t verified_at() const;

 private:
  void save() REQUIRES(mutex_);

  const int folder_;
  // The time for swept_at(). It is on the clock of boottime_ms(), which is unaffected when the system time is set.
  std::atomic<int64_t> swept_ms_;
  // It is held while the files are written, but they are not synced.
  mutable Mutex<LockLevel::kLeaf> mutex_;
  RangeSet<InodeKey> remaining_ GUARDED_BY(mutex_);
  // The key at which the set's metadata sweep last stopped.
  InodeKey cursor_ GUARDED_BY(mutex_) = store::kRootKey;
  Passes passes_ GUARDED_BY(mutex_);
  bool is_requested_ GUARDED_BY(mutex_) = false, is_saved_ GUARDED_BY(mutex_) = true;
};

}  // namespace voldfs::replica
