#pragma once

#include <algorithm>
#include <cstdint>

#include "brick/replica/role/limits.h"

namespace voldfs::replica {

// Keeps a secondary that fails again and again from rejoining the view's in-sync list at once, because each failure
// stalls the clients until the secondary is removed.
//
// The first kRemovalsWithoutProbation removals have no consequence. After that, the secondary must follow the stream
// for duration_ms() before it may rejoin, and that time doubles with each further removal. Every Member has one
// Probation. The class performs no I/O and has no lock.
class Probation {
 public:
  // Forgets the removals. This happens when the secondary has been stable, or when an administrator retries the heals.
  void reset() { removals_ = 0; }
  // Announces that the secondary will be removed on purpose. No removal counts until it has joined again.
  void expect_removal() { is_removal_planned_ = true; }
  void note_joined() { is_removal_planned_ = false; }
  // `is_failure` is false for a removal that must not count, such as that of a secondary that has stopped cleanly.
  void note_removed(int64_t now_ms, bool is_failure) {
    removed_ms_ = now_ms;
    if (!is_removal_planned_ && is_failure) ++removals_;
  }
  // A secondary that is found slow gets a probation even the first time. If it is in sync, the probation starts with
  // the removal that follows.
  void note_slow(bool is_in_sync) { removals_ = std::max(removals_, kRemovalsWithoutProbation) + (is_in_sync ? 0 : 1); }

  // When the secondary was last removed, or 0 if it never was.
  int64_t removed_ms() const { return removed_ms_; }
  int64_t duration_ms(const Timeouts& timeouts) const {
    if (removals_ <= kRemovalsWithoutProbation) return 0;
    const unsigned doublings = std::min(removals_ - kRemovalsWithoutProbation - 1, 16U);
    return std::min(timeouts.stall_ms() << doublings, timeouts.probation_max_ms());
  }

 private:
  int64_t removed_ms_ = 0;
  unsigned removals_ = 0;
  bool is_removal_planned_ = false;
};

}  // namespace voldfs::replica
