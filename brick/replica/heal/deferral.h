#pragma once

#include <cstdint>

#include "brick/replica/heal/tree_reading.h"
#include "brick/replica/heal/work_list.h"
#include "brick/replica/tree/deferred_ranges.h"

namespace voldfs::replica {

// The file data that a provisional heal leaves to a later one (docs/design/heal.md). One thread.
class Deferral {
 public:
  explicit Deferral(bool is_on) : is_on_(is_on) {}

  bool is_on() const { return is_on_; }
  // The target lacks the region, or knows that its copy is damaged.
  void require(const Region& region);
  // True: the data of `work` is deferred.
  bool take(const InodeWork& work, const LinkedInode& file);

  const DeferredRanges::Files& files() const { return files_; }
  // Whether comparing them now would take longer than a second heal is worth.
  bool is_worth_it() const;
  // Defers no more, and returns what was deferred to `work`.
  void cancel(WorkList& work);

 private:
  bool is_on_;
  RangeSet<InodeKey> required_;  // beyond kDeferredRangesMax ranges, they are widened
  DeferredRanges::Files files_;
  uint64_t ranges_ = 0, bytes_ = 0;
};

}  // namespace voldfs::replica
