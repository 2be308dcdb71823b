#pragma once

#include <memory>
#include <optional>
#include <string>

#include "brick/replica/role/batch_comparer.h"
#include "brick/replica/role/sweeper.h"

namespace voldfs::replica {

// Runs a verification, which compares all attributes, entries and data of the in-sync replicas (those that the primary
// waits for before it replies). A verification is due every month, and an administrator can request one at any time.
//
// A verification can take days, so it runs in slices, between which the Verifier does more urgent work. All replicas
// store a Pass, which records how far the verification has come, so that it can continue after a restart or under
// another primary.
//
// request() only stores a new pass. The Verifier's thread then calls follow_schedule(), which starts the run, and calls
// run_slice() repeatedly while may_run() is true. The end and the result appear in VerifierState::status().
//
// request() may be called on any thread. All other methods are for the thread of the Verifier, or for the time before
// that thread starts.
class FullVerification {
 public:
  // `sweeper` runs the other background comparisons, and is used only to clear its error when a verification has
  // finished. All arguments must outlive this object.
  FullVerification(Term& term, Membership& membership, BatchComparer& comparer, Sweeper& sweeper, VerifierState& state);

  // Stores a new pass and wakes the Verifier's thread. `source` is the voter id of the replica whose copy wins a tie,
  // or a null Id. Returns false if a verification is running already.
  bool request(const Id& source);
  // Starts a run if the stored pass is unfinished, and ends the run if the pass is finished. Call it before may_run()
  // and after each step of the Sweeper. The pass changes with request(), and when the replicas exchange their passes,
  // because an earlier primary may have started or finished a verification.
  void follow_schedule();
  // Returns whether the monthly verification is due, and an in-sync secondary is up to date.
  bool is_due() const;
  // Returns whether a verification is under way and at least two copies can be compared. If there are fewer copies than
  // the pass has recorded, it returns false until the participating replicas have stayed the same for
  // Timeouts::stable_ms(). That gives a rebooting replica time to return, so that no part of its copy is skipped.
  bool may_run() const;
  // Compares the next slice. After a failure it returns how many milliseconds the caller must wait before the next
  // attempt, and otherwise no value. The verification is abandoned after kVerifyTriesMax failures in a row. REQUIRES:
  // may_run()
  std::optional<int64_t> run_slice();
  // Call this when the participants have changed, because the earlier failures may have been caused by one of them.
  void reset_failures() { failures_ = 0; }

 private:
  Result<void> run_slice(ComparisonGroup& group);
  void end(const std::string& error);

  Term& term_;
  Membership& membership_;
  BatchComparer& comparer_;
  Sweeper& sweeper_;
  VerifierState& state_;
  SweepSchedule& schedule_;
  std::optional<Pacer::Job> job_;
  unsigned failures_ = 0;
  // Null if no verification is under way.
  std::shared_ptr<VerifyProgress> progress_;
  // The error message for the first inode that this run could not compare, or empty. It becomes the verification's
  // error in the status.
  std::string skipped_;
};

}  // namespace voldfs::replica
