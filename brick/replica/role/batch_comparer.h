#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "brick/base/clock.h"
#include "brick/replica/role/damage_response.h"
#include "brick/replica/role/link_opener.h"
#include "brick/replica/role/verifier_state.h"
#include "brick/replica/role/walk_slice.h"

namespace voldfs::replica {

// Compares a batch of inodes on the in-sync replicas, marks the copies that differ as damaged, and starts their repair.
// The Sweeper and the FullVerification decide which inodes to compare, and both use this class to do it.
//
// A caller connects to the participants with connect(). It then calls either compare_keys(), or walk() followed by
// repair(). A copy is marked as soon as it is found to differ, but its repair starts only after the batch, because a
// repair changes the in-sync list or ends the term.
//
// Only the thread of the Verifier may use this class, except for cancel().
class BatchComparer {
 public:
  // What the comparisons of one batch have found.
  struct Found {
    // The replica whose copy wins a tie, or a null Id. The caller sets it.
    Id source{};
    // The inodes whose copies differ. The list is bounded. Further inodes are marked all the same, and are compared
    // again after the next repair.
    std::vector<RankedDifference> ranked{};
    // The error message for the first inode that was skipped because of an error. It is empty if none was skipped.
    std::string skipped{};
  };

  // All arguments must outlive this object.
  BatchComparer(Term& term, Membership& membership, DamageResponse& damage, VerifierState& state);

  // The secondaries that take part in the comparisons, as of the last call of update_participants().
  const Participants& participants() const { return participants_; }
  // When they last changed, on the clock of boottime_ms().
  int64_t participants_since_ms() const { return participants_since_ms_; }
  // Reads the participants from the membership again, and returns whether they have changed.
  bool update_participants();

  // Connects to the participants that are in sync. Returns null if there are none.
  Explained<std::unique_ptr<ComparisonGroup>> connect();
  // Ends all present and future waits for other replicas. It may be called on any thread.
  void cancel() { opener_.cancel(); }

  // Compares the inodes in `keys` completely, and starts their repair. `marked` contains the inodes that have a damage
  // mark on some replica. Their intact copies lose the mark, provided that every data replica takes part.
  Result<void> compare_keys(ComparisonGroup& group, const std::set<InodeKey>& keys, const std::set<InodeKey>& marked);
  // Compares one slice of the tree, and adds the results to `found`. The slice ends early if the term ends, the
  // participants change, or an urgent request arrives.
  Result<void> walk(ComparisonGroup& group, WalkSlice::Plan plan, VerifyProgress& progress, Found& found);
  // Takes the next step to repair what was found, if there is one, and records that in the VerifierState.
  Result<void> repair(ComparisonGroup& group, const Found& found);

 private:
  // Compares `scope` and marks the copies that differ. Returns the key at which the comparison has stopped.
  Result<InodeKey> compare(ComparisonGroup& group, VerifyScope scope, const std::set<InodeKey>& marked,
                           VerifyProgress& progress, Found& found);
  bool is_interrupted() const;
  bool has_participant_left() const;

  Term& term_;
  Membership& membership_;
  DamageResponse& damage_;
  VerifierState& state_;
  SweepSchedule& schedule_;
  LinkOpener opener_;
  Participants participants_;
  int64_t participants_since_ms_ = boottime_ms();
};

// Returns `part` as a fraction of `whole`, for progress reports. A `whole` of 0 counts as 1.
double share_of(uint64_t part, uint64_t whole);

}  // namespace voldfs::replica
