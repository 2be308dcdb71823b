#include "brick/replica/role/sweeper.h"

#include <spdlog/spdlog.h>

#include <ctime>
#include <utility>

namespace voldfs::replica {

Sweeper::Sweeper(Term& term, BatchComparer& comparer, VerifierState& state)
    : term_(term), comparer_(comparer), state_(state), schedule_(term.context.copy.as_compared_copy().sweeps) {}

Explained<SweepStep> Sweeper::step(bool with_marked) {
  const auto connected = comparer_.connect();
  if (!connected) return explain(connected.error());
  if (const auto& group = *connected; group && group->supports_repair())
    return step(*group, with_marked).map_error([&](Error error) { return group->explain_failure(error); });
  state_.skip_comparison(*connected ? (*connected)->voters() : std::vector<Id>());
  return SweepStep::kNothingToDo;
}

Result<SweepStep> Sweeper::step(ComparisonGroup& group, bool with_marked) {
  const auto survey = group.survey();
  const auto keys_left = survey ? group.exchange_passes(schedule_.passes()) : fail(survey.error());
  if (!keys_left) return fail(keys_left.error());
  std::set<InodeKey> keys = state_.note_survey(survey->intact);
  if (with_marked || !keys.empty()) keys.insert(survey->marked.begin(), survey->marked.end());
  if (keys.empty() && survey->due.from == kEndOfKeys) {
    if (!std::exchange(limit_, {}).is_none()) spdlog::info("sweep_ended"), job_.reset();
    if (schedule_.passes().verification.is_running() || !schedule_.is_daily_due()) return SweepStep::kNothingToDo;
    return sweep_daily(group).map([] { return SweepStep::kMoreToDo; });
  }
  const auto done =
      keys.empty() ? sweep(group, survey->due, *keys_left) : comparer_.compare_keys(group, keys, survey->marked);
  state_.note_compared(keys);
  return done.map([] { return SweepStep::kMoreToDo; });
}

Result<void> Sweeper::sweep(ComparisonGroup& group, const SweepSchedule::Due& due, uint64_t keys_left) {
  Tree& tree = term_.context.copy.tree();
  if (limit_.is_none()) skipped_.clear();
  if (limit_.is_none() || due.from == store::kRootKey) limit_ = tree.next_key();
  const double done = 1 - share_of(keys_left, tree.count_keys(store::kRootKey, kEndOfKeys).value_or(0));
  return sweep_slice(group, due.depth, {due.from}, limit_, nullptr, done);
}

Result<void> Sweeper::sweep_daily(ComparisonGroup& group) {
  Tree& tree = term_.context.copy.tree();
  Passes passes = schedule_.passes();
  if (!passes.daily.is_running()) {
    passes.daily = {passes.daily.number + 1, {store::kRootKey}, tree.next_key(), std::time(nullptr)};
    skipped_.clear();
  }
  const Pass pass = schedule_.merge(passes).daily;
  const auto keys_before = [&](const InodeKey& key) { return tree.count_keys(store::kRootKey, key).value_or(0); };
  const double done = share_of(keys_before(pass.next.key), keys_before(pass.limit));
  return sweep_slice(group, Depth::kUndigested, pass.next, pass.limit, &Passes::daily, done);
}

Result<void> Sweeper::sweep_slice(ComparisonGroup& group, Depth depth, WalkCursor from, InodeKey limit,
                                  Pass Passes::*pass, double done) {
  if (!job_) job_.emplace(term_.context.directory->pacer(), JobKind::kSweep);
  VerifyProgress progress;
  BatchComparer::Found found;
  const auto done_at = [done](const InodeKey&) { return done; };
  const auto walked =
      comparer_.walk(group, {*job_, depth, from, limit, pass, kSweepSliceMs, {}, done_at}, progress, found);
  if (depth != Depth::kAll && skipped_.empty()) skipped_ = found.skipped;
  return walked ? comparer_.repair(group, found) : walked;
}

}  // namespace voldfs::replica
