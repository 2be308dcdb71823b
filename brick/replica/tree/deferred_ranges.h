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

// The bytes in which a provisional secondary may differ from its primary, and which no client has seen since the
// blackout (docs/design/heal.md). Lives for a term. Any thread.
class DeferredRanges {
 public:
  using Files = std::map<InodeKey, RangeSet<uint64_t>>;

  // For one more secondary, until it calls release().
  void hold(const Files& files);
  void release();
  bool is_held() const { return holders_.load() != 0; }

  bool has(const InodeKey& file) const { return first_within(file, 0, Item::kToEnd).has_value(); }
  std::optional<std::pair<uint64_t, uint64_t>> first_within(const InodeKey& file, uint64_t begin, uint64_t end) const;
  // All disks in sync have these bytes. Beyond kDeferredPiecesMax that may be forgotten, and they are sent again.
  void mark_done(const InodeKey& file, uint64_t begin, uint64_t end);

 private:
  std::atomic<unsigned> holders_{0};
  mutable Mutex<LockLevel::kLeaf> mutex_;
  Files files_ GUARDED_BY(mutex_);
  size_t pieces_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::replica
