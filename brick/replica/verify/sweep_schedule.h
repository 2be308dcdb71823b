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

// How much of each inode a comparison reads.
enum class Depth : uint8_t {
  kMetadata = 0,    // attributes and entries
  kUndigested = 1,  // also the data of quiet files that have no stored digest
  kAll = 2,
};

// All before this byte of this inode has been compared.
struct WalkCursor {
  InodeKey key = kEndOfKeys;
  uint64_t offset = 0;

  auto operator<=>(const WalkCursor&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// One walk through the whole tree that reads data. All replicas store it, so that any primary can go on with it.
struct Pass {
  uint64_t number = 0;  // counts the passes of its depth
  WalkCursor next{};
  InodeKey limit{};                    // later inodes are younger than the pass
  int64_t began_at = 0, ended_at = 0;  // seconds since 1970; it has no end if it was given up
  uint64_t inodes = 0, bytes = 0;
  uint64_t copies = 0;  // that take part
  Id source{};          // the replica whose copy wins where there is no majority; may be none

  bool is_running() const { return next.key != kEndOfKeys; }
  bool is_before(const Pass& other) const { return std::pair(number, next) < std::pair(other.number, other.next); }
  bool operator==(const Pass&) const = default;
};

struct Passes {
  Pass daily, verification;

  void merge(const Passes& other);
  bool operator==(const Passes&) const = default;
};
static_assert(sizeof(Passes) == 208);

// Which comparisons a replica needs, and how far they have come. After its start it needs a sweep of all metadata,
// because anything may have happened to its disk while it was down. That goes once around the keys from where the last
// sweep was, so a restart takes no walk back. It outlasts the terms and, in the file `passes`, the process. Any thread.
class SweepSchedule {
 public:
  struct Due {
    Depth depth = Depth::kMetadata;
    InodeKey from = kEndOfKeys;  // kEndOfKeys: none is due
  };

  // For a new replica, which counts as just verified.
  static Result<void> create(int folder);
  // `folder`, which is `.voldfs/replica`, is borrowed. A file that is lost or damaged costs only the cursors.
  explicit SweepSchedule(int folder);

  Due due();
  // One of metadata is to begin after this call. It waits for the one that is under way.
  void request();
  // The inodes in [from, limit) have been compared.
  void advance(Depth depth, const InodeKey& from, const InodeKey& limit);
  // What is left of the sweep.
  RangeSet<InodeKey> remaining() const;

  Passes passes() const;
  // Keeps the later of each, and returns the result.
  Passes merge(const Passes& passes);
  // It follows the last one after a day, or after four times as long as that has taken.
  bool is_daily_due() const;

  // Seconds since 1970, by the present clock. When the last sweep ended, or else when the process began.
  int64_t swept_at() const;
  // When the last verification ended. 0: that is not known, or its date is in the future. One is then due.
  int64_t verified_at() const;

 private:
  void save() REQUIRES(mutex_);

  const int folder_;
  std::atomic<int64_t> swept_ms_;          // of boottime_ms(), which a step of the clock does not change
  mutable Mutex<LockLevel::kLeaf> mutex_;  // held across writes into the page cache
  RangeSet<InodeKey> remaining_ GUARDED_BY(mutex_);
  InodeKey cursor_ GUARDED_BY(mutex_) = store::kRootKey;  // of the set's sweeps
  Passes passes_ GUARDED_BY(mutex_);
  bool is_requested_ GUARDED_BY(mutex_) = false, is_saved_ GUARDED_BY(mutex_) = true;
};

}  // namespace voldfs::replica
