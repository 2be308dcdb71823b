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

// Moves a data replica between the roles of secondary and primary, as its voter wins and loses terms. It has a thread
// for that. start() and stop() are for one thread, the rest for any.
class RoleSwitch {
 public:
  // `wakeup` is what Context::review_role notifies.
  RoleSwitch(Context& context, const ReplicaOptions& options, Wakeup& wakeup)
      : context_(context), options_(options), wakeup_(wakeup), secondary_(context) {}

  void start(Gateway& gateway);
  // Hands over if it can, and asks to be removed from the view. `is_killed`: tells nobody.
  void stop(bool is_killed);
  // The voter's state or the map has changed.
  void wake();

  // What this replica stands for election with. Never blocks.
  TreeState candidacy() const;
  Secondary& secondary() { return secondary_; }
  std::shared_ptr<Primary> primary() const;  // null: it is none
  bool serves() const;
  // Of its last term. That may have ended because the verification found this copy wrong.
  VerificationStatus last_verification() const;
  uint64_t elections_won() const { return elections_won_.load(); }

 private:
  void run(Gateway& gateway);
  void lead(Gateway& gateway, const VoterState& elected);
  StepDown await_step_down(Primary& primary);
  void await_removal();
  void set_primary(std::shared_ptr<Primary> primary);

  Context& context_;
  const ReplicaOptions& options_;
  Wakeup& wakeup_;
  Secondary secondary_;
  uint64_t kept_term_ = 0;  // the thread's; it has ended without a resignation
  std::atomic<bool> is_stopping_{false}, is_killed_{false}, has_server_{false};
  std::atomic<uint64_t> elections_won_{0};
  std::atomic<int64_t> no_candidacy_until_ms_{0};  // after its server has failed to start

  mutable Mutex<LockLevel::kRole> mutex_;
  std::shared_ptr<Primary> primary_ GUARDED_BY(mutex_);
  VerificationStatus last_verification_ GUARDED_BY(mutex_);
  std::thread thread_;
};

}  // namespace voldfs::replica
