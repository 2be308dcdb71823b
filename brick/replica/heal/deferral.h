#pragma once

#include <cstdint>

#include "brick/replica/heal/tree_reading.h"
#include "brick/replica/heal/work_list.h"
#include "brick/replica/tree/deferred_ranges.h"

namespace voldfs::replica {

// Collects the file data that a provisional heal does not compare, and leaves to a second heal.
//
// A heal makes another replica, the target, equal to the primary. After all replicas have lost power, the set cannot
// serve clients until a heal has ended, and comparing all recently written data would take long. Both copies have every
// synced write, and either version of the unsynced bytes is correct until a client has read one. So the first heal may
// skip that data (see "After a blackout" in docs/design/heal.md).
//
// The primary creates one Deferral for each heal. PatchMaker offers each file to take(). Before its last round (in
// which it blocks updates and copies the remaining changes), the heal either calls cancel() or keeps files() for
// HealHost::defer(). Only the heal's thread uses the object.
class Deferral {
 public:
  // If `is_on` is false, nothing is ever deferred.
  explicit Deferral(bool is_on) : is_on_(is_on) {}

  bool is_on() const { return is_on_; }
  // Excludes the region's inodes from deferral, because the target is missing the region or knows that its copy is
  // damaged.
  void require(const Region& region);
  // Defers the byte ranges of `work`, and returns true. Returns false if the caller has to compare them now. That is
  // the case if deferral is off, if too many ranges are deferred, or if require() has excluded the file. It is also the
  // case for the brick's own files, and for files that are immutable, are append-only or have capabilities.
  bool take(const InodeWork& work, const LinkedInode& file);

  const DeferredRanges::Files& files() const { return files_; }
  // Returns true if comparing the deferred data now would take long enough to justify a second heal.
  bool is_worth_it() const;
  // Stops deferring, and adds everything that was deferred back to `work`.
  void cancel(WorkList& work);

 private:
  bool is_on_;
  RangeSet<InodeKey> required_;  // Beyond kDeferredRangesMax ranges, new keys widen an existing range.
  DeferredRanges::Files files_;
  uint64_t ranges_ = 0, bytes_ = 0;  // The amount of deferred data.
};

}  // namespace voldfs::replica
