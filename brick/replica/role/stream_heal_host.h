#pragma once

#include <vector>

#include "brick/base/disk/pacer.h"
#include "brick/replica/heal/heal_host.h"
#include "brick/replica/heal/heal_source.h"
#include "brick/replica/role/damage_response.h"

namespace voldfs::replica {

// Gives one heal or verification its hold on the primary's stream. One thread.
class StreamHealHost final : public HealHost {
 public:
  // `targets`: the voter ids of the other ends. No writer is slowed while `is_slow` is set.
  StreamHealHost(Term& term, std::vector<Id> targets, const std::atomic<bool>* is_slow = nullptr)
      : term_(term), targets_(std::move(targets)), is_slow_(is_slow) {}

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

  // Makes pace() rest as the heal's job has to.
  void pace_with(Pacer::Job& job, const HealProgress& progress) { job_ = &job, progress_ = &progress; }
  // True: the caller has to release the term's deferred ranges.
  bool has_deferred() const { return has_deferred_; }

 private:
  bool are_all_awaited() const;

  Term& term_;
  const std::vector<Id> targets_;
  const std::atomic<bool>* const is_slow_;
  Pacer::Job* job_ = nullptr;
  const HealProgress* progress_ = nullptr;
  int64_t slowdown_us_ = 0;
  bool has_deferred_ = false;
  std::atomic<bool> is_frozen_{false};
};

}  // namespace voldfs::replica
