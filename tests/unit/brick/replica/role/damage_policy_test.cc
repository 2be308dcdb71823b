#include "brick/replica/role/damage_policy.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <set>
#include <utility>

// Enumerates the states of a primary and two secondaries, and holds each decision to the promises of the policy. It
// also takes each rule away, and expects that some promise breaks.
namespace voldfs::replica {
namespace {

using Action = DamageRule::Action;
using Secondary = DamageFacts::Secondary;

constexpr Timeouts kTimeouts;
constexpr int64_t kLongAgoMs = 1'000'000'000;
constexpr size_t kNoRule = SIZE_MAX;

// Hands out the digits of a number, so that counting it up visits every combination of the choices.
class Choices {
 public:
  explicit Choices(uint64_t number) : rest_(number) {}
  template <typename T>
  T among(std::initializer_list<T> values) {
    return std::data(values)[std::exchange(rest_, rest_ / values.size()) % values.size()];
  }
  bool flag() { return among({false, true}); }
  bool is_past_last() const { return rest_ != 0; }

 private:
  uint64_t rest_;
};

RankedDifference with_marks(const std::vector<Mark>& marks) {
  return {{{1, 1}, {}, std::vector<Evidence>(marks.size())}, marks};
}

std::optional<DamageRule> decide_without(const DamageFacts& facts, size_t removed) {
  const std::vector<DamageRule> rules = damage_rules(facts, kTimeouts);
  for (size_t i = 0; i < rules.size(); ++i)
    if (rules[i].applies && i != removed) return rules[i];
  return std::nullopt;
}

// The facts of a request or a heal, in the terms of the promises.
struct Situation {
  explicit Situation(const DamageFacts& given) : facts(given) {
    for (const Secondary& each : facts.secondaries) {
      const bool is_alive = each.health != Health::kFailed;
      current += each.is_current() ? 1 : 0;
      is_one_missing |= each.is_in_sync && !each.is_current();
      is_one_connecting |= each.is_in_sync && each.health == Health::kPending;
      is_one_returning |= is_alive && !each.is_current();
      is_heal_short |= is_alive && !each.is_current() && !each.has_failed_heal && each.phase_ms == 0;
    }
    if (facts.differences && !facts.differences->empty()) marks = facts.differences->front().marks;
  }

  bool is(auto... occasions) const { return ((facts.trigger == occasions) || ...); }
  bool is_marked() const { return !marks.empty() && marks[0] != Mark::kNone; }
  bool has_better_copy() const { return is_marked() && std::ranges::count(marks, Mark::kNone) != 0; }
  bool is_unusable() const { return facts.is_withheld || is(Trigger::kUnusable, Trigger::kHealUnreadable); }
  bool is_unchecked_modification() const {
    return !facts.differences && is(Trigger::kOutOfBand, Trigger::kKeyless, Trigger::kHealOutOfBand);
  }
  // Time alone leads here, or ends the term: the set removes a replica that does not answer, and a primary that does
  // not serve or has lost its own files steps down.
  bool is_late() const {
    return facts.term_ms == kLongAgoMs && facts.waited_ms == kLongAgoMs && facts.is_serving && !facts.is_erased &&
           !is_one_missing && !is_heal_short;
  }

  const DamageFacts& facts;
  std::vector<Mark> marks;
  size_t current = 0;
  bool is_one_missing = false, is_one_connecting = false, is_one_returning = false, is_heal_short = false;
};

const char* broken_promise_of_serving(const Situation& now, Action action) {
  using enum Trigger;
  const DamageFacts& facts = now.facts;
  if (now.is_unusable()) return "A withheld or unreadable copy is neither served nor copied.";
  if (now.has_better_copy()) return "A copy that has lost is neither served nor copied.";
  if (now.is(kMove) && now.is_marked()) return "A move does not decide a tie.";
  if (now.is(kLost) && now.is_one_connecting && facts.term_ms == 0) return "A new primary asks before it says ENOENT.";
  if (facts.differences) return action == Action::kServe ? nullptr : "A compared copy counts as compared.";
  if (action == Action::kServe) return "Only a compared copy counts as compared.";
  if (now.current != 0 || now.is(kMove, kCopy)) return "The other copies are asked first.";
  if (!now.is_unchecked_modification()) return nullptr;
  if (now.is_one_connecting || facts.is_erased) return "A touched copy waits for a replica that connects.";
  const bool is_one_near = now.is_one_missing || now.is_heal_short || !facts.is_serving;
  return now.is(kOutOfBand) && is_one_near ? "A request waits for a replica that is about to return." : nullptr;
}

const char* broken_promise_of_failing(const Situation& now) {
  using enum Trigger;
  const DamageFacts& facts = now.facts;
  if (now.has_better_copy()) return facts.may_hand_over ? "No request fails while a sound copy can serve it." : nullptr;
  if (!facts.differences && now.is(kMove)) return "A move that lacks an answer is tried again later.";
  if (!facts.differences && now.is(kCopy)) return facts.waited_ms == 0 ? "A copy waits for its answer." : nullptr;
  if (now.is_unchecked_modification() && facts.failures >= kVerifyBeforeUseTriesMax)
    return now.current != 0 && facts.may_hand_over ? "A primary that cannot compare hands over." : nullptr;
  if (!facts.differences && now.current != 0) return "The other copies are asked first.";
  if (now.is(kUnusable) && now.is_one_returning && facts.term_ms == 0) return "A new primary waits for the others.";
  return now.is_unusable() || (now.is(kMove) && now.is_marked()) ? nullptr : "The best copy is served.";
}

// Returns null if the decision keeps every promise.
const char* broken_promise(const DamageFacts& facts, const std::optional<DamageRule>& rule) {
  using enum Trigger;
  const Situation now(facts);
  if (!rule) return "There is a decision.";
  if (facts.is_term_over) return rule->action == Action::kFail ? nullptr : "A former primary does nothing.";
  switch (rule->action) {
    case Action::kServe:
    case Action::kServeUnchecked: return broken_promise_of_serving(now, rule->action);
    case Action::kFail: return broken_promise_of_failing(now);
    case Action::kWait:
      if (now.is_late()) return "Every wait ends.";
      if (now.is(kHealOutOfBand, kHealUnreadable) && !now.is_one_connecting && !facts.is_erased &&
          !now.has_better_copy())
        return "A heal never waits for a heal.";
      return nullptr;
    case Action::kExamine:
      if (facts.differences) return "The copies are examined once.";
      if (now.is(kMove, kCopy) && now.is_one_missing) return "A move or a copy needs every replica that is in sync.";
      if (now.is(kUnusable, kLost, kHealUnreadable)) return nullptr;  // That examination always has a result.
      return now.is_late() && facts.failures >= kVerifyBeforeUseTriesMax ? "Examinations are not repeated forever."
                                                                         : nullptr;
    case Action::kHandOver:
      if (!facts.may_hand_over || rule->replica == 0 || rule->replica > now.current) return "The successor is current.";
      if (!facts.differences)
        return facts.failures >= kVerifyBeforeUseTriesMax ? nullptr : "The role moves for a reason.";
      if (!now.has_better_copy() || now.marks[rule->replica] != Mark::kNone) return "The successor has a sound copy.";
      return facts.term_ms == 0 ? "Two requests do not pass the role back and forth." : nullptr;
    case Action::kRetryLater: return now.is(kMove) && !facts.differences ? nullptr : "Only a move can be put off.";
    case Action::kHeal: break;
  }
  return "A request overwrites no copy.";
}

// Calls `visit` with the facts of every request and every heal.
void each_request(const auto& visit) {
  using enum Trigger;
  using enum Health;
  for (uint64_t number = 0;; ++number) {
    Choices draw(number);
    DamageFacts facts{
        draw.among({kUnusable, kLost, kOutOfBand, kKeyless, kHealOutOfBand, kHealUnreadable, kMove, kCopy})};
    for (int each = 0; each < 2; ++each) {
      facts.secondaries.push_back(draw.among<Secondary>({{true, kCurrent},
                                                         {true, kPending},
                                                         {true, kFailed},
                                                         {false, kFailed},
                                                         {false, kNeedsHeal},
                                                         {false, kNeedsHeal, true},
                                                         {false, kPending, false, kLongAgoMs}}));
    }
    for (bool* flag :
         {&facts.is_term_over, &facts.is_serving, &facts.is_withheld, &facts.is_erased, &facts.may_hand_over})
      *flag = draw.flag();
    facts.term_ms = draw.among<int64_t>({0, kTimeouts.recovery_ms(), kLongAgoMs});
    facts.waited_ms = draw.among<int64_t>({0, kLongAgoMs});
    facts.failures = draw.among<int>({0, 1, kVerifyBeforeUseTriesMax});
    if (draw.is_past_last()) return;

    visit(facts);
    facts.differences.emplace();
    visit(facts);
    std::vector all{with_marks(std::vector<Mark>(1 + Situation(facts).current))};
    facts.differences = all;
    for (uint64_t marks = 0;; ++marks) {
      Choices draw_mark(marks);
      for (Mark& mark : all[0].marks)
        mark = draw_mark.among({Mark::kNone, Mark::kTied, Mark::kDamaged, Mark::kWithheld});
      if (draw_mark.is_past_last()) break;
      visit(facts);
    }
  }
}

// Carries out the decisions for some inodes until there is nothing to do. Returns null if every promise was kept.
const char* broken_promise_of_repair(DamageFacts facts, std::vector<RankedDifference> all, size_t removed) {
  const size_t copies = all.front().marks.size();
  const bool can_spare_one = copies == 3 || facts.secondaries.back().health == Health::kFailed;
  for (int step = 0; step < 8; ++step) {
    facts.differences = all;
    const auto rule = decide_without(facts, removed);
    if (!rule || (rule->action != Action::kServe && rule->replica == 0)) return "A repair only heals and hands over.";
    if (rule->action == Action::kServe) {
      for (size_t other = 1; other < copies; ++other) {
        const auto gains = [&](const RankedDifference& each) { return each.repairs(other, 0); };
        const auto loses = [&](const RankedDifference& each) {
          return each.marks[0] == Mark::kNone && each.marks[other] != Mark::kNone;
        };
        if (std::ranges::any_of(all, gains) && std::ranges::none_of(all, loses)) return "The best replica leads.";
      }
      for (const RankedDifference& each : all)
        for (size_t pair = 0; pair < copies * copies; ++pair)
          if (can_spare_one && each.repairs(pair / copies, pair % copies)) return "All that can be repaired is.";
      return nullptr;
    }
    if (rule->action == Action::kHeal && !can_spare_one) return "A repair does not stop the set.";
    for (RankedDifference& each : all) {
      if (rule->action == Action::kHeal && each.repairs(0, rule->replica)) each.marks[rule->replica] = Mark::kNone;
      if (rule->action != Action::kHandOver) continue;
      std::swap(each.marks[0], each.marks[rule->replica]);
      std::swap(each.difference.evidence[0], each.difference.evidence[rule->replica]);
    }
  }
  return "A repair ends.";
}

// Calls `visit` with every state of two inodes, on three replicas and on two.
void each_repair(const auto& visit) {
  for (const Secondary third : {Secondary{true, Health::kCurrent}, {false, Health::kNeedsHeal}, {}}) {
    const DamageFacts facts{.secondaries = {{true, Health::kCurrent}, third}, .has_spare_copy = third.is_in_sync};
    std::vector all(2, with_marks(std::vector<Mark>(third.is_in_sync ? 3 : 2)));
    for (uint64_t number = 0;; ++number) {
      Choices draw(number);
      for (RankedDifference& each : all) {
        for (Mark& mark : each.marks) mark = draw.among({Mark::kNone, Mark::kTied, Mark::kWithheld});
        for (Evidence& evidence : each.difference.evidence) evidence.needs_fsck = draw.flag();
      }
      if (draw.is_past_last()) break;
      visit(facts, all);
    }
  }
}

TEST(DamagePolicy, EveryStateOfThreeReplicas_KeepsThePromises_AndNeedsEveryRule) {
  std::set<size_t> needless;
  for (size_t i = 0; i < damage_rules({}, kTimeouts).size(); ++i) needless.insert(i);
  std::set<std::string> broken;
  each_request([&](const DamageFacts& facts) {
    const std::vector<DamageRule> rules = damage_rules(facts, kTimeouts);
    const auto first = std::ranges::find(rules, true, &DamageRule::applies);
    const auto index = static_cast<size_t>(first - rules.begin());
    if (const char* promise = broken_promise(facts, *first))
      broken.insert(fmt::format("Rule {} on occasion {}: {}", index, static_cast<int>(facts.trigger), promise));
    if (needless.contains(index) && broken_promise(facts, decide_without(facts, index))) needless.erase(index);
  });
  each_repair([&](const DamageFacts& facts, const std::vector<RankedDifference>& all) {
    if (const char* promise = broken_promise_of_repair(facts, all, kNoRule)) broken.insert(promise);
    std::erase_if(needless, [&](size_t removed) { return broken_promise_of_repair(facts, all, removed) != nullptr; });
  });
  EXPECT_EQ(broken, std::set<std::string>());
  EXPECT_EQ(needless, std::set<size_t>());
}

TEST(DamagePolicy, Decision_IsTheFirstRuleThatApplies) {
  const std::vector all{with_marks({Mark::kWithheld, Mark::kDamaged, Mark::kNone})};
  const Secondary current{true, Health::kCurrent};
  const DamageRule rule = decide(
      {.trigger = Trigger::kOutOfBand, .secondaries = {current, current}, .term_ms = kLongAgoMs, .differences = all},
      kTimeouts);
  EXPECT_EQ(rule.action, Action::kHandOver);
  EXPECT_EQ(rule.replica, 2);
}

}  // namespace
}  // namespace voldfs::replica
