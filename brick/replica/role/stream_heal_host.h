#pragma once

#include <vector>

#include "brick/replica/heal/heal_host.h"
#include "brick/replica/role/term.h"

namespace voldfs::replica {

// Gives one heal or verification its hold on the primary's stream. One thread.
class StreamHealHost final : public HealHost {
 public:
  // `targets`: the voter ids of the other ends. No writer is slowed while `is_slow` is set.
  StreamHealHost(Term& term, std::vector<Id> targets, const std::atomic<bool>* is_slow = nullptr)
      : term_(term), targets_(std::move(targets)), is_slow_(is_slow) {}

  Position settled_position() override { return term_.sequencer.settled_position(); }
  std::optional<Position> freeze() override;
  void thaw() override { term_.sequencer.thaw(); }
  void follow(Position position) override;
  void slow_writers(uint32_t level) override;
  bool await_applied() override;
  bool give_way(const Item& damaged) override { return term_.give_way(damaged); }
  Result<bool> vouch(int fd, const InodeKey& key) override { return term_.vouch(fd, key, targets_.front()); }

 private:
  Term& term_;
  const std::vector<Id> targets_;
  const std::atomic<bool>* const is_slow_;
  int64_t slowdown_us_ = 0;
};

}  // namespace voldfs::replica
