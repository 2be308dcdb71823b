#pragma once

#include <optional>
#include <string>

#include "brick/replica/role/batch_comparer.h"

namespace voldfs::replica {

// Runs the background comparisons of a primary, other than the full verification. A sweep is a comparison of the
// metadata of all inodes. Each call of step() does the first of these that is due:
//
// 1. It compares the inodes that are suspected of damage or have a damage mark.
// 2. It compares a slice of the sweep that a replica needs after its start or on request (see SweepSchedule).
// 3. It compares a slice of the daily sweep, which also reads the data of files that have no stored digest. The daily
//    sweep waits while a verification is running.
//
// The replicas store how far the sweeps have come, so the next primary can resume them. Only the thread of the Verifier
// may use this class.
class Sweeper {
 public:
  // All arguments must outlive this object.
  Sweeper(Term& term, BatchComparer& comparer, VerifierState& state);

  // Takes one step. The marked inodes are compared if `with_marked` is set, or if any inode is suspected.
  Explained<SweepStep> step(bool with_marked);
  // Ends the sweep's job in the pacer. Call it when no step follows at once.
  void pause() { job_.reset(); }
  // Call this when the replicas that take part have changed. The sweep then extends to the inodes that have been
  // created since it started.
  void reset_limit() { limit_ = {}; }

  // The error message for the first inode that the sweep has skipped because of an error. It is empty if there is none.
  const std::string& skipped() const { return skipped_; }
  void clear_skipped() { skipped_.clear(); }

 private:
  Result<SweepStep> step(ComparisonGroup& group, bool with_marked);
  Result<void> sweep(ComparisonGroup& group, const SweepSchedule::Due& due, uint64_t keys_left);
  Result<void> sweep_daily(ComparisonGroup& group);
  // `pass` selects the stored progress to update, and is null for a metadata sweep. `done` is the progress to report,
  // from 0 to 1.
  Result<void> sweep_slice(ComparisonGroup& group, Depth depth, WalkCursor from, InodeKey limit, Pass Passes::*pass,
                           double done);

  Term& term_;
  BatchComparer& comparer_;
  VerifierState& state_;
  SweepSchedule& schedule_;
  std::optional<Pacer::Job> job_;
  // The key at which the sweep ends, or a null key if no sweep is under way. Later inodes need no sweep, because they
  // were created after the processes of the participants had started.
  InodeKey limit_;
  std::string skipped_;
};

}  // namespace voldfs::replica
