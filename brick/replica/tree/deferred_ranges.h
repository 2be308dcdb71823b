#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "brick/base/mutex.h"
#include "brick/base/range_set.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// Tracks, on the primary, the byte ranges in which a secondary may still differ after all replicas have lost power.
//
// Each replica may have kept different unsynced writes, and comparing them all would delay the start of the set. The
// first heal (the repair of a secondary from the primary's files) may therefore defer the comparison of file data, and
// the healed secondary is then called provisional (docs/design/heal.md, "After a blackout"). Either content is correct
// until a client has seen one of them. So before the primary serves deferred bytes, it sends them to the secondaries
// (record_reconciliation()) and calls mark_done().
//
// There is one object for each term (the period from a primary's election until it loses the role). Any thread may call
// any method. All ranges are [begin, end), in bytes.
class DeferredRanges {
 public:
  using Files = std::map<InodeKey, RangeSet<uint64_t>>;

  // Adds the ranges that a heal has deferred for one secondary. Each call must be matched by a call of release().
  void hold(const Files& files);
  // Declares that one secondary no longer has deferred ranges. The last release forgets all ranges.
  void release();
  // Returns whether any secondary is provisional. It takes no lock, so it is cheap enough for every read.
  bool is_held() const { return holders_.load() != 0; }

  bool has(const InodeKey& file) const { return first_within(file, 0, Item::kToEnd).has_value(); }
  // Returns the first deferred part of the given range, or nullopt if there is none.
  std::optional<std::pair<uint64_t, uint64_t>> first_within(const InodeKey& file, uint64_t begin, uint64_t end) const;
  // Removes a range that is now durable on all replicas that replies wait for. To limit memory, a call that would split
  // a range is ignored once there are kDeferredPiecesMax ranges. Those bytes are then sent again at the next read.
  void mark_done(const InodeKey& file, uint64_t begin, uint64_t end);

 private:
  std::atomic<unsigned> holders_{0};
  mutable Mutex<LockLevel::kLeaf> mutex_;
  Files files_ GUARDED_BY(mutex_);
  size_t pieces_ GUARDED_BY(mutex_) = 0;  // The number of ranges in all files.
};

}  // namespace voldfs::replica
