#pragma once

#include <cstdint>
#include <functional>

#include "brick/base/disk/pacer.h"
#include "brick/replica/verify/comparison_group.h"
#include "brick/replica/verify/verify.h"

namespace voldfs::replica {

// Controls one slice of a walk, which is a comparison of all inodes on the replicas in the order of their keys. A walk
// can take days, so it is divided into slices of limited duration, between which the primary starts repairs and does
// more urgent work. The slice throttles the ComparisonGroup, decides when to stop, and makes all replicas store how far
// the walk has come, so that another primary can resume the walk.
//
// BatchComparer::walk() creates a WalkSlice on the stack. Until is_over() returns true, it passes scope() to verify(),
// marks the copies that differ, and calls advance(). The class is not thread-safe.
class WalkSlice {
 public:
  // Describes the slice.
  struct Plan {
    Pacer::Job& job;  // Throttles the walk in favor of the clients, and reports its progress.
    Depth depth = Depth::kMetadata;
    // The slice starts at `from`. The whole walk ends before the key `limit`.
    WalkCursor from{};
    InodeKey limit{};
    // Selects the Pass (the stored progress of a walk) that the slice updates. It is null for a metadata sweep, which
    // has no Pass.
    Pass Passes::*pass = nullptr;
    // After this time, the slice ends as soon as the current inode is finished.
    int64_t length_ms = 0;
    // If this returns true, the slice ends at once, even in the middle of a file.
    std::function<bool()> is_interrupted{};
    // Returns the fraction of the walk, from 0 to 1, that is done when it has reached the given key.
    std::function<double(const InodeKey&)> done_at{};
  };

  // `group`, `schedule`, `progress` and `plan.job` must outlive this object.
  WalkSlice(ComparisonGroup& group, SweepSchedule& schedule, VerifyProgress& progress, Plan plan);
  ~WalkSlice() { group_.set_pacing({}); }
  WalkSlice(const WalkSlice&) = delete;
  WalkSlice& operator=(const WalkSlice&) = delete;

  // Returns the scope for the next call of verify(). It refers to this object, and must not outlive it.
  VerifyScope scope();
  // Records on all replicas that the inodes before `end` have been compared. Call it only after the differences have
  // been marked, because a resumed walk will not find them again.
  Result<void> advance(const InodeKey& end);
  bool is_over() const { return is_over_ || at_.key == kEndOfKeys; }

 private:
  VerifyScope::Pace pace(const WalkCursor& cursor);
  Result<void> store_pass();

  ComparisonGroup& group_;
  SweepSchedule& schedule_;
  VerifyProgress& progress_;
  const Plan plan_;
  const int64_t began_ms_;
  int64_t stored_ms_;
  InodeKey swept_;  // The replicas have been told that the inodes before this key are done.
  WalkCursor at_;
  Result<void> stored_;  // The result of the last attempt to store the position during a comparison.
  bool is_over_ = false;
};

}  // namespace voldfs::replica
