#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/status/status.h"
#include "brick/replica/role/participants.h"
#include "brick/replica/verify/verify.h"

namespace voldfs::replica {

// What the status of a replica reports about its verification and its sweeps.
struct VerificationStatus {
  bool is_running = false;
  // When the last verification ended, in seconds since 1970. It is 0 if none has ended in this term.
  int64_t finished_at = 0;
  // Null if no verification has started.
  std::shared_ptr<const VerifyProgress> progress{};
  // Why the last verification and the sweep have failed or skipped an inode. They are empty if nothing went wrong.
  std::string error{}, sweep_error{};
  // The differences that the verification has found. They name replicas by voter id.
  std::vector<status::Difference> findings{};
};

// Describes a difference for the status. `voters` lists the replicas in the order of `ranked.marks`.
status::Difference finding_of(const RankedDifference& ranked, const std::vector<Id>& voters);

// The result of a step of the Sweeper that has succeeded.
enum class SweepStep : uint8_t {
  kMoreToDo,     // The step has compared some inodes, and the next step should follow at once.
  kNothingToDo,  // Nothing is due, or there is no replica to compare with.
};

// The state that the thread of a Verifier shares with other threads. Those threads leave requests here and read the
// results, and the verifier's thread takes the requests and records the results.
//
// One lock covers requests and results together, so no reader can find the verifier idle while a request is waiting.
// Each method holds the lock for its whole duration, and none waits for a disk or for the network. All methods may be
// called on any thread.
class VerifierState {
 public:
  // The requests that have arrived since the last call of take_requests().
  struct Requests {
    bool has_verification = false;
    bool has_sweep_or_suspects = false;
  };

  // `needs_comparison` is Term::needs_comparison. `wake` wakes the verifier's thread, and is called under the lock.
  VerifierState(std::atomic<bool>& needs_comparison, std::function<void()> wake)
      : needs_comparison_(needs_comparison), wake_(std::move(wake)) {}

  // The Verifier's methods of the same names forward to these, and verifier.h documents them. `now` is the result of
  // current_participants(). The last three return false if the Sweeper's last step had other participants.
  VerificationStatus status() const;
  void suspect(const InodeKey& key);
  bool is_suspected(const InodeKey& key) const;
  void request_sweep();
  bool has_found_intact(const Id& voter, const Participants& now) const;
  bool has_no_repair_due(const Participants& now) const;
  bool is_idle(const Participants& now) const;

  // Marks a verification as running. Returns false if one is running already.
  bool claim_verification();
  // Asks the thread for the first slice of the claimed verification. Call it after the Pass, which records the
  // verification's progress, has been stored.
  void request_verification();
  // Publishes the progress of a verification that starts or resumes, and drops the findings of the previous one.
  void begin_verification(std::shared_ptr<const VerifyProgress> progress);
  // Adds findings up to a total of kListedInodesMax, and returns the total.
  size_t add_findings(std::span<const RankedDifference> ranked, const std::vector<Id>& voters);
  // `error` is empty if the verification has compared everything.
  void end_verification(const std::string& error);

  // Returns and clears the requests. Suspected inodes stay until they have been compared.
  Requests take_requests();
  // Returns whether a suspected inode or a requested verification is waiting. Either one interrupts a walk.
  bool has_urgent_request() const;

  // Records that nothing can be compared. It drops the suspected inodes, and records the voters in `intact` as
  // undamaged.
  void skip_comparison(std::vector<Id> intact);
  // Records the voters that a survey has found intact, and returns the suspected inodes.
  std::set<InodeKey> note_survey(const std::vector<Id>& intact);
  // Records that the Sweeper has compared some inodes, or has tried to. Those in `keys` stop being suspected, and no
  // voter counts as intact until the next survey.
  void note_compared(const std::set<InodeKey>& keys);
  // Publishes the result of a step that the Sweeper has taken with `participants`. If `sweep_error` has a value, it
  // replaces the one in the status.
  void end_sweep_step(const Explained<SweepStep>& step, const std::optional<std::string>& sweep_error,
                      const Participants& participants);

  // Whether a heal or a hand-over has been started to repair a copy. These two methods take no lock.
  bool awaits_repair() const { return awaits_repair_.load(); }
  void set_awaits_repair(bool awaits_repair) { awaits_repair_ = awaits_repair; }

 private:
  std::atomic<bool>& needs_comparison_;
  const std::function<void()> wake_;
  std::atomic<bool> awaits_repair_ = false;

  mutable Mutex<LockLevel::kLeaf> mutex_;
  VerificationStatus status_ GUARDED_BY(mutex_);
  bool is_verification_requested_ GUARDED_BY(mutex_) = false;
  bool is_sweep_requested_ GUARDED_BY(mutex_) = false;
  std::set<InodeKey> suspects_ GUARDED_BY(mutex_);  // It contains at most kListedInodesMax inodes.
  // The participants of the Sweeper's last step. `intact_` and `is_idle_` are valid only for these.
  Participants checked_ GUARDED_BY(mutex_);
  std::vector<Id> intact_ GUARDED_BY(mutex_);
  bool is_idle_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica
