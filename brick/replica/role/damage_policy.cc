#include "brick/replica/role/damage_policy.h"

#include <algorithm>

namespace voldfs::replica {
namespace {

// Returns the first secondary for which `is_such` holds, as an index into the marks, or 0.
size_t find_secondary(std::span<const RankedDifference> all, const auto& is_such) {
  for (size_t other = 1; !all.empty() && other < all.front().marks.size(); ++other)
    if (is_such(other)) return other;
  return 0;
}

}  // namespace

std::vector<DamageRule> damage_rules(const DamageFacts& facts, const Timeouts& timeouts) {
  using enum Trigger;
  using enum DamageRule::Action;
  using Member = DamageFacts::Secondary;
  const Trigger trigger = facts.trigger;

  const auto has = [&](const auto& is_such) { return std::ranges::any_of(facts.secondaries, is_such); };
  const auto is_returning = [](const Member& each) { return !each.is_current() && each.health != Health::kFailed; };
  const bool has_current = has(&Member::is_current), has_returning = has(is_returning);
  const bool has_missing = has([](const Member& each) { return each.is_in_sync && !each.is_current(); });
  const bool has_connecting =
      has([](const Member& each) { return each.is_in_sync && each.health == Health::kPending; });
  const bool has_short_heal = has([&](const Member& each) {
    return is_returning(each) && !each.has_failed_heal && each.phase_ms < timeouts.stall_ms();
  });

  const std::span<const RankedDifference> all = facts.differences.value_or(std::span<const RankedDifference>());
  const auto can_repair = [&](size_t source, size_t target) {
    return std::ranges::any_of(all, [&](const RankedDifference& each) { return each.repairs(source, target); });
  };
  const size_t better = find_secondary(all, [&](size_t other) {
    const auto is_worse = [&](const RankedDifference& each) {
      return each.marks[0] == Mark::kNone && each.marks[other] != Mark::kNone;
    };
    return can_repair(other, 0) && std::ranges::none_of(all, is_worse);
  });
  const size_t worse = find_secondary(all, [&](size_t other) { return can_repair(0, other); });
  const size_t useful = find_secondary(all, [&](size_t other) {
    return can_repair(other, 0) || find_secondary(all, [&](size_t target) { return can_repair(other, target); }) != 0;
  });
  // A replica goes out of sync for a heal. If that heal had to wait for another one, the set might stop serving
  // meanwhile.
  const bool may_heal = trigger == kRepair && (facts.has_spare_copy || !has_returning);

  const bool is_examined = facts.differences.has_value();
  const size_t intact = find_secondary(all, [&](size_t other) { return all.front().marks[other] == Mark::kNone; });
  const bool has_lost = !all.empty() && all.front().has_primary_lost(),
             is_tied = !all.empty() && intact == 0 && all.front().marks[0] != Mark::kNone;
  const bool is_suspect = !is_examined && (trigger == kOutOfBand || trigger == kKeyless || trigger == kHealOutOfBand);
  const bool cannot_compare = is_suspect && facts.failures >= kVerifyBeforeUseTriesMax;
  // A move or a copy makes the primary's bytes the only ones, so it needs an answer from every replica in sync.
  const bool lacks_answer = !is_examined && (facts.failures > 0 || has_missing);
  const bool is_overdue = facts.is_serving && facts.waited_ms >= timeouts.disk_hang_ms();
  const bool is_term_new = facts.term_ms < timeouts.stall_ms();

  return {
      {kFail, facts.is_term_over},

      // A heal copies only from the primary, so the role goes to the replica with the intact copies. A heal comes
      // before a hand-over to a replica that has damage of its own, or two replicas would pass the role back and forth.
      {kHandOver, trigger == kRepair && better != 0, better},
      {kHeal, may_heal && worse != 0, worse},
      {kHandOver, may_heal && useful != 0, useful},
      {kServe, trigger == kRepair},

      // For a request or a heal, the other copies are examined first.
      {kRetryLater, trigger == kMove && lacks_answer},
      {kFail, trigger == kCopy && lacks_answer && is_overdue},
      {kWait, trigger == kCopy && lacks_answer && has_missing},
      {kHandOver, cannot_compare && has_current && facts.may_hand_over, 1},
      {kFail, cannot_compare},
      {kExamine, !is_examined && (has_current || trigger == kMove || trigger == kCopy)},

      // A secondary has the intact copy. Early in a term the caller waits, so that the request for which the previous
      // primary has handed over can run first.
      {kWait, has_lost && facts.term_ms < timeouts.recovery_ms()},
      {kHandOver, has_lost && facts.may_hand_over, intact},
      {kFail, has_lost},

      // No better copy is available, but one may be coming. A heal never waits for another heal, which could deadlock.
      // Waiting costs nothing while the set does not serve.
      {kWait, trigger == kUnusable && has_returning && is_term_new},
      {kWait, trigger == kLost && has_connecting && is_term_new},
      {kWait, is_suspect && (has_connecting || facts.is_erased)},
      {kWait, is_suspect && trigger == kOutOfBand && (has_missing || has_short_heal || !facts.is_serving)},

      // The primary's copy is the best that there is. A move would destroy the other side of a tie.
      {kFail, facts.is_withheld || trigger == kUnusable || trigger == kHealUnreadable},
      {kFail, trigger == kMove && is_tied},
      {kServeUnchecked, !is_examined},
      {kServe, true},
  };
}

DamageRule decide(const DamageFacts& facts, const Timeouts& timeouts) {
  const std::vector<DamageRule> rules = damage_rules(facts, timeouts);
  return *std::ranges::find(rules, true, &DamageRule::applies);
}

}  // namespace voldfs::replica
