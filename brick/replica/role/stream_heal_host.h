#pragma once

#include <vector>

#include "brick/base/disk/pacer.h"
#include "brick/replica/heal/heal_host.h"
#include "brick/replica/heal/heal_source.h"
#include "brick/replica/role/damage_response.h"

namespace voldfs::replica {

// Lets one heal or one comparison of copies control the primary's stream of updates. Both run while clients keep
// changing the files, so they sometimes have to freeze the updates, throttle the writers, or wait for a secondary to
// catch up. They do that through the HealHost interface, which keeps their code independent of the Primary. This class
// implements the interface with the Sequencer and the CommitTracker of the current term.
//
// The caller creates one on the stack, and passes it to heal() or verify(). It is used by one thread, except that
// thaw() may be called on another.
class StreamHealHost final : public HealHost {
 public:
  // `targets` contains the voter ids of the secondaries that are healed or compared. If `is_slow` is not null, the
  // writers are not throttled while it is true, so that a slow replica does not hold up the clients.
  StreamHealHost(Term& term, std::vector<Id> targets, const std::atomic<bool>* is_slow = nullptr)
      : term_(term), targets_(std::move(targets)), is_slow_(is_slow) {}

  // These methods implement HealHost, where they are documented.
  Position settled_position() override { return term_.sequencer.settled_position(); }
  std::optional<Position> freeze() override;
  void thaw() override;
  void follow(Position position) override;
  bool defer(const DeferredRanges::Files& files) override;
  void pace() override;
  void slow_writers(int64_t delay_us) override;
  bool await_applied() override;
  bool catch_up() override;
  bool hand_over_for_damage(const Item& damaged) override { return term_.damage.hand_over_for_damage(damaged); }
  Result<bool> verify_before_use(int fd, const InodeKey& key) override {
    return term_.damage.verify_before_heal(fd, key);
  }

  // Makes pace() report `progress` to `job`, and pause as the job's throttling requires. Without this call, pace() does
  // nothing. Both arguments must stay valid while the heal runs.
  void pace_with(Pacer::Job& job, const HealProgress& progress) { job_ = &job, progress_ = &progress; }
  // Returns whether the heal has postponed the comparison of some data. If so, the caller must later call release() on
  // Term::deferred.
  bool has_deferred() const { return has_deferred_; }

 private:
  // Returns whether replies to clients still wait for every target.
  bool are_all_awaited() const;

  Term& term_;
  const std::vector<Id> targets_;
  const std::atomic<bool>* const is_slow_;
  Pacer::Job* job_ = nullptr;
  const HealProgress* progress_ = nullptr;
  int64_t slowdown_us_ = 0;  // This object's share of the delay that the Sequencer adds to each change.
  bool has_deferred_ = false;
  std::atomic<bool> is_frozen_{false};
};

}  // namespace voldfs::replica
