#pragma once

#include <cstdint>
#include <functional>

#include "brick/base/disk/pacer.h"
#include "brick/replica/verify/comparison_group.h"
#include "brick/replica/verify/verify.h"

namespace voldfs::replica {

// One slice of a comparison of the whole tree. It paces the panel, and has all replicas store how far it has come. One
// thread.
class WalkSlice {
 public:
  struct Plan {
    Pacer::Job& job;
    Depth depth = Depth::kMetadata;
    WalkCursor from{};
    InodeKey limit{};
    Pass Passes::*pass = nullptr;  // that it belongs to; null: a sweep
    int64_t length_ms = 0;
    std::function<bool()> is_interrupted{};
    std::function<double(const InodeKey&)> done_at{};  // from 0 to 1
  };

  // All outlive it.
  WalkSlice(ComparisonGroup& group, SweepSchedule& schedule, VerifyProgress& progress, Plan plan);
  ~WalkSlice() { group_.set_pacing({}); }
  WalkSlice(const WalkSlice&) = delete;
  WalkSlice& operator=(const WalkSlice&) = delete;

  // For the next comparison. It is valid while the walk lives.
  VerifyScope scope();
  // That has come to `end`, and what it has found is marked.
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
  InodeKey swept_;
  WalkCursor at_;
  Result<void> stored_;
  bool is_over_ = false;
};

}  // namespace voldfs::replica
