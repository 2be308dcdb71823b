#include "dht/rebalance/coordinator.h"

#include <spdlog/spdlog.h>

#include <chrono>
#include <thread>

#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

// How far one brick has come with its part of a plan.
class PartInProgress {
 public:
  explicit PartInProgress(const StepPlan::Part& part) : steps_(part.steps), handlers_(part.handlers) {}

  bool is_done() const { return steps_.empty(); }

  // As many of the remaining steps as one request carries.
  std::span<const std::byte> payload() const {
    if (steps_.size() <= wire::kDataMax) return steps_;
    size_t size = 0;
    for (auto rest = steps_; wire::take_step(rest) && steps_.size() - rest.size() <= wire::kDataMax;)
      size = steps_.size() - rest.size();
    return steps_.first(size);
  }

  Result<void> take(std::span<const std::byte> results) {
    if (results.empty()) return fail(EPROTO);
    while (!results.empty()) {
      const auto result = wire::take_value<wire::StepResult>(results);
      if (!result || result->size > results.size() || !wire::take_step(steps_)) return fail(EPROTO);
      const auto status = static_cast<int>(result->status);
      if (const StepPlan::Handler& handler = handlers_.front())
        handler(status == 0 ? StepPlan::Outcome(results.first(result->size)) : fail(status));
      else if (status != 0) return fail(status);
      handlers_ = handlers_.subspan(1);
      results = results.subspan(result->size);
    }
    return {};
  }

 private:
  std::span<const std::byte> steps_;
  std::span<const StepPlan::Handler> handlers_;
};

// The brick has been released or replaced, or an rmdir of an empty directory has passed the hold.
bool is_moot(wire::Step step, const Error& error) {
  const bool needs_directory = step == wire::Step::kInstall || step == wire::Step::kRepoint;
  return error.code == wire::kTxnUnknown ||
         (!needs_directory && (error.code == wire::kDirAbsent || error.code == wire::kDirRemoved));
}

}  // namespace

Coordinator::Coordinator(Topology& topology, Rpc& rpc, SubvolumeId own, const std::atomic<bool>& stop)
    : topology_(topology), rpc_(rpc), own_(own), stop_(stop) {
  caller_.only_if_up = true;
  caller_.fails_if_held = true;
  for (const SubvolumeId ordinal : topology.all_ordinals()) unreleased_.insert(ordinal);
}

Coordinator::Verdicts Coordinator::run_each(const StepPlan& plan) {
  Verdicts verdicts;
  std::map<SubvolumeId, PartInProgress> left;
  for (const auto& [brick, part] : plan.parts()) left.emplace(brick, part);
  const wire::MoverBody body{attempt_, own_, {}};
  const auto make = [&](SubvolumeId brick) {
    return wire::Request(wire::Op::kMover, body, {}, {}, left.at(brick).payload());
  };
  while (!left.empty()) {
    std::vector<SubvolumeId> bricks;
    bricks.reserve(left.size());
    for (const auto& [brick, part] : left) bricks.push_back(brick);
    for (const Answer& answer : rpc_.ask(bricks, make, caller_)) {
      PartInProgress& part = left.at(answer.ordinal);
      const auto taken = answer.status.and_then([&] { return part.take(answer.reply.data); });
      if (taken && !part.is_done()) continue;
      verdicts[answer.ordinal] = taken;
      left.erase(answer.ordinal);
    }
  }
  return verdicts;
}

Result<void> Coordinator::run(const StepPlan& plan) {
  for (const auto& [brick, verdict] : run_each(plan)) {
    if (verdict) continue;
    culprit_ = brick;
    return verdict;
  }
  return {};
}

// A brick takes a claim only under its own map. The first exchange passes this mover's on, if that is newer.
Result<void> Coordinator::claim(const std::set<SubvolumeId>& bricks) {
  StepPlan plan;
  for (const SubvolumeId brick : bricks) plan.add(brick, wire::Step::kClaim);
  auto claimed = run(plan);
  if (claimed || claimed.error().code != ESTALE) return claimed;
  return topology_.fetch_map(culprit_).and_then([&] { return run(plan); });
}

Result<void> Coordinator::check_clean() {
  for (const SubvolumeId brick : participants_) {
    if (!topology_.is_unclean(brick)) continue;
    culprit_ = brick;
    return fail(EAGAIN);
  }
  return {};
}

void Coordinator::release(const std::set<SubvolumeId>& bricks) {
  StepPlan plan;
  for (const SubvolumeId brick : bricks) {
    plan.add(brick, wire::Step::kClaim);
    plan.add(brick, wire::Step::kRelease);
  }
  for (const auto& [brick, verdict] : run_each(plan)) {
    if (verdict || topology_.is_gone(brick)) unreleased_.erase(brick);
    else spdlog::debug("mover_unreleased brick={} error={}", brick, verdict.error().code);
  }
}

Result<void> Coordinator::recover() {
  if (may_have_journal_) {
    const auto bytes = claim({own_}).and_then([&] { return read_journal(); });
    if (!bytes) return fail(bytes.error());
    if (const std::optional<MoverJournal> journal = MoverJournal::decode(*bytes)) {
      attempt_ = journal->attempt;
      std::set<SubvolumeId> bricks;
      for (const MoverJournal::Phase& phase : journal->phases)
        for (const auto& [brick, steps] : phase)
          if (!topology_.is_gone(brick)) bricks.insert(brick);
      unreleased_.insert(bricks.begin(), bricks.end());
      if (auto applied = claim(bricks).and_then([&] { return apply(*journal); }); !applied) return applied;
    }
    may_have_journal_ = false;
  }
  if (!unreleased_.empty()) release(std::set(unreleased_));
  return claim({own_});
}

Result<void> Coordinator::attempt_on(std::set<SubvolumeId> bricks, const std::function<Result<void>()>& work) {
  culprit_ = 0;
  if (may_have_journal_)
    if (auto recovered = recover(); !recovered) return recovered;
  participants_ = std::move(bricks);
  participants_.insert(own_);
  holders_.clear();
  attempt_ = Id::random();
  if (auto claimed = claim(participants_).and_then([&] { return check_clean(); }); !claimed) return claimed;
  StepPlan leftovers;
  for (const SubvolumeId brick : participants_)
    if (!unreleased_.insert(brick).second) leftovers.add(brick, wire::Step::kRelease);
  auto done = run(leftovers).and_then(work);
  if (!may_have_journal_) release(participants_);
  return done;
}

Result<void> Coordinator::hold(const Keys& keys) {
  StepPlan plan;
  for (const auto& [brick, own_keys] : keys) {
    holders_.insert(brick);
    plan.add(brick, wire::Step::kHold, {.data = std::as_bytes(std::span(own_keys))});
  }
  return run(plan);
}

Result<void> Coordinator::sync() {
  StepPlan plan;
  for (const SubvolumeId brick : holders_) plan.add(brick, wire::Step::kSync);
  return run(plan);
}

Result<std::vector<std::byte>> Coordinator::read_journal() {
  std::vector<std::byte> bytes;
  for (size_t before = SIZE_MAX; std::exchange(before, bytes.size()) != bytes.size();) {
    Result<void> read;
    StepPlan plan;
    plan.add(
        own_, wire::Step::kJournalRead, {wire::bytes_of(wire::Range{bytes.size(), wire::kCopyChunk})},
        [&](const StepPlan::Outcome& piece) { read = piece.map([&](auto part) { wire::append_bytes(bytes, part); }); });
    if (auto done = run(plan).and_then([&] { return read; }); !done) return fail(done.error());
  }
  return bytes;
}

Result<void> Coordinator::write_journal(std::span<const std::byte> bytes) {
  size_t at = 0;
  do {
    const auto piece = bytes.subspan(at, std::min<size_t>(wire::kCopyChunk, bytes.size() - at));
    StepPlan plan;
    plan.add(own_, wire::Step::kJournalWrite, {wire::bytes_of(wire::Range{at, bytes.size()}), {}, piece});
    if (auto written = run(plan); !written) return written;
    at += piece.size();
  } while (at < bytes.size());
  return {};
}

Result<void> Coordinator::commit(MoverJournal journal) {
  if (auto clean = check_clean(); !clean) return clean;
  if (journal.phases.empty()) return {};
  journal.attempt = attempt_;
  std::set<SubvolumeId> changed;
  for (const MoverJournal::Phase& phase : journal.phases)
    for (const auto& [brick, steps] : phase) changed.insert(brick);
  const size_t last = journal.phases.size();
  for (const SubvolumeId brick : changed) journal.add(last, brick, wire::Step::kSync);
  may_have_journal_ = true;
  if (auto applied = write_journal(journal.encode()).and_then([&] { return apply(journal); }); !applied) return applied;
  may_have_journal_ = false;
  return {};
}

Result<Coordinator::Applied> Coordinator::apply_once(const MoverJournal& journal) {
  for (const MoverJournal::Phase& phase : journal.phases) {
    StepPlan plan;
    Result<void> all;
    bool is_waiting = false, is_over = false;
    for (const auto& [ordinal, steps] : phase) {
      for (std::span<const std::byte> rest = steps; !rest.empty() && !topology_.is_gone(ordinal);) {
        const auto view = wire::take_step(rest);
        if (!view) return fail(view.error());
        plan.add(ordinal, view->step, {view->body, view->name},
                 [&, brick = ordinal, step = view->step](const StepPlan::Outcome& outcome) {
                   if (outcome) return;
                   if (step == wire::Step::kHandOver && outcome.error().code == EAGAIN) is_waiting = true;
                   else if (!is_moot(step, outcome.error())) all = fail(outcome.error()), culprit_ = brick;
                   // The target of a move has been released, so all is done. Or it has lost its disk, and the originals
                   // stay.
                   else is_over |= step == wire::Step::kConfirm || step == wire::Step::kInstall;
                 });
      }
    }
    if (auto done = run(plan).and_then([&] { return all; }); !done) return fail(done.error());
    if (is_over) break;
    if (is_waiting) return Applied::kAgain;
  }
  return Applied::kAll;
}

Result<void> Coordinator::apply(const MoverJournal& journal) {
  for (Patience patience;;) {
    const auto applied = apply_once(journal);
    if (!applied) return fail(applied.error());
    if (*applied == Applied::kAll) return write_journal({});
    if (stop_) return fail(ECANCELED);
    std::this_thread::sleep_for(std::chrono::milliseconds(patience.next_delay_ms()));
  }
}

}  // namespace voldfs::dht
