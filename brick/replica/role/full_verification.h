#pragma once

#include <memory>
#include <optional>
#include <string>

#include "brick/replica/role/batch_comparer.h"
#include "brick/replica/role/sweeper.h"

namespace voldfs::replica {

// Runs a verification, which compares all attributes, entries and data of the replicas that are in sync. One is due
// every month, and an administrator can request one at any time.
//
// A verification can take days, so it runs in slices, between which the Verifier does more urgent work. All replicas
// store its position (see Pass), so it continues after a restart or under another primary.
//
// request() may be called on any thread. All other methods are for the thread of the Verifier, or for the time before
// that thread starts.
class FullVerification {
 public:
  // All arguments must outlive this object.
  FullVerification(Term& term, Membership& membership, BatchComparer& comparer, Sweeper& sweeper, VerifierState& state);

  // Implements Verifier::request().
  bool request(const Id& source);
  // Starts or ends this object's work so that it matches the stored pass. The pass changes with request(), and when the
  // replicas exchange their passes, because an earlier primary may have started or finished a verification.
  void follow_schedule();
  // Returns whether the monthly verification is due, and a secondary is in sync.
  bool is_due() const;
  // Returns whether a verification is under way and has enough participants. If a replica has left, the verification
  // waits for Timeouts::stable_ms(), so that a reboot does not leave a part of that replica's copy unverified.
  bool may_run() const;
  // Compares the next slice. After a failure it returns how many milliseconds the caller must wait before the next
  // attempt. The verification is abandoned after kVerifyTriesMax failures in a row. REQUIRES: may_run()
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
  // A sentence about the first inode that was skipped because of an error. It is empty if there is none.
  std::string skipped_;
};

}  // namespace voldfs::replica
