#pragma once

#include <atomic>
#include <memory>
#include <thread>

#include "brick/base/mutex.h"
#include "brick/replica/net/gateway.h"
#include "brick/replica/role/primary.h"
#include "brick/replica/role/replica_options.h"
#include "brick/replica/role/secondary.h"

namespace voldfs::replica {

// Switches a data replica between the roles of secondary and primary. The Voter runs the elections, and this class acts
// on their results. When the replica wins a term, the thread of the RoleSwitch suspends the Secondary, creates a
// Primary, and tells the Gateway to pass clients to the Primary's server. When the term ends, it shuts the Primary down
// and resumes the Secondary. One thread performs all of these steps, so the two roles never change the files at the
// same time.
//
// A primary steps down when it stops serving. It then resigns, which tells the Voter to give up the term so that an
// election can follow. A hand-over is a step-down that names a successor.
//
// Every Replica that stores files owns one RoleSwitch. A witness only votes, and has none. start() and stop() must be
// called on one thread, and stop() must precede the destruction. The other methods may be called on any thread.
class RoleSwitch {
 public:
  // The thread sleeps on `wakeup`, which both wake() and Context::review_role notify. All arguments must outlive this
  // object.
  RoleSwitch(Context& context, const ReplicaOptions& options, Wakeup& wakeup)
      : context_(context), options_(options), wakeup_(wakeup), secondary_(context) {}

  // Starts the thread. `gateway` must stay valid until stop() has returned.
  void start(Gateway& gateway);
  // Hands over the primary role if this replica has it, and waits up to Timeouts::silence_ms until the replica has been
  // removed from the view's in-sync list. Tests set `is_killed` to simulate a crash. The call then does neither, and
  // only stops the thread and the current role.
  void stop(bool is_killed);
  // Wakes the thread and the current role. Call this when the voter's state or the volume map has changed.
  void wake();

  // Returns what this replica reports in an election: its position in the stream of updates, and its condition, which
  // says how reliably its copy matches that position. The condition is kUnusable, the worst value, if the replica must
  // not be elected, for example because its disk has failed or it is stopping. The call never waits for the disk.
  TreeState candidacy() const;
  Secondary& secondary() { return secondary_; }
  // Returns null unless this replica is the primary.
  std::shared_ptr<Primary> primary() const;
  // Returns whether this replica is the primary and currently accepts clients.
  bool serves() const;
  // Returns the verification status from this replica's last term as the primary. It is kept because a verification
  // that finds the primary's copy wrong ends the term, and the administrator still needs its result.
  VerificationStatus last_verification() const;
  uint64_t elections_won() const { return elections_won_.load(); }

 private:
  void run(Gateway& gateway);
  // Runs one term as the primary, and returns when the Primary has stopped.
  void lead(Gateway& gateway, const VoterState& elected);
  StepDown await_step_down(Primary& primary);
  void await_removal();
  void set_primary(std::shared_ptr<Primary> primary);

  Context& context_;
  const ReplicaOptions& options_;
  Wakeup& wakeup_;
  Secondary secondary_;
  // The term in which the Primary stopped because the volume was stopped, or 0. The replica does not resign then,
  // because no other replica should take over. If the volume is started again, the replica resigns this term to cause a
  // new election. Only the thread uses this member.
  uint64_t kept_term_ = 0;
  std::atomic<bool> is_stopping_{false}, is_killed_{false}, has_server_{false};
  std::atomic<uint64_t> elections_won_{0};
  // If the brick server of a Primary fails to start, the replica is not a candidate until this time of boottime_ms().
  std::atomic<int64_t> no_candidacy_until_ms_{0};

  mutable Mutex<LockLevel::kRole> mutex_;
  std::shared_ptr<Primary> primary_ GUARDED_BY(mutex_);
  VerificationStatus last_verification_ GUARDED_BY(mutex_);
  std::thread thread_;
};

}  // namespace voldfs::replica
