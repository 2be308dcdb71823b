#include "dht/rebalance/rebalancer.h"

#include <spdlog/spdlog.h>

#include "dht/rebalance/brick_walk.h"
#include "dht/rebalance/departure.h"
#include "dht/rebalance/directory_pass.h"
#include "dht/rebalance/file_pass.h"

namespace voldfs::dht {

Result<void> Rebalancer::begin_run() {
  if (run_ && !run_->is_outdated()) return {};
  if (run_ && run_->progress.state == Progress::State::kInProgress)
    if (auto told = run_->report(TaskRun::Store::kNo); !told) return told;
  run_.reset();
  auto run = std::make_unique<TaskRun>(volume_, coordinator_, stop_);
  if (auto loaded = run->load_progress(); !loaded) return loaded;
  run_ = std::move(run);
  walks_all_ = true;
  again_.clear();
  link_floor_ = {};
  partly_found_ = 0;
  link_searches_ = 0;
  return {};
}

// A walk misses the links that are made behind it, as by a backup that runs meanwhile. But no walk finds a link outside
// the brick.
void Rebalancer::search_links_again() {
  constexpr int kLinkSearchesMax = 3;
  if (++link_searches_ < kLinkSearchesMax) walks_all_ = has_progressed_ = true;
  else run_->progress.skipped += partly_found_;
  partly_found_ = 0;
}

// Returns whether no file is left to move. A leaving brick knows that only from a whole walk that finds nothing.
Result<bool> Rebalancer::pass_over_files(Progress::Waiting& waiting) {
  Progress& progress = run_->progress;
  const bool is_leaving = run_->is_leaving(run_->own);
  const bool is_whole = std::exchange(walks_all_, true) || is_leaving;
  const bool is_resumed = is_whole && !progress.cursor.is_none();
  const bool had_work_behind = is_resumed && (progress.has_work_behind || is_leaving);
  if (is_whole && !is_resumed) progress.failed = {};
  FilePass pass(*run_, waiting, is_whole ? link_floor_ : Id{});
  Result<void> walked;
  if (is_whole) {
    walked = each_own_directory(*run_, progress.cursor, [&](const Id& dir) {
      auto visited = pass.visit(dir);
      progress.has_work_behind = !visited || had_work_behind || !again_.empty() || pass.has_work_behind();
      if (visited) progress.cursor = dir;
      return visited;
    });
  } else {
    for (const Id& dir : std::exchange(again_, {}))
      walked = walked.and_then([&] { return run_->checkpoint(); }).and_then([&] { return pass.visit(dir); });
  }
  if (auto finished = walked.and_then([&] { return pass.finish(); }); !finished) return fail(finished.error());

  // Walks for further hard links go on from where this one has stopped, and keep what the earlier ones have left.
  if (is_whole && link_floor_.is_none()) again_.clear();
  again_.insert(pass.again().begin(), pass.again().end());
  const bool was_partial = is_whole && !link_floor_.is_none();
  link_floor_ = is_whole ? pass.link_ceiling().value_or(Id{}) : Id{};
  walks_all_ = had_work_behind || pass.needs_whole_walk() || pass.link_ceiling() || again_.size() > FilePass::kAgainMax;
  has_progressed_ |= had_work_behind || !link_floor_.is_none() || was_partial;
  partly_found_ += pass.partly_found();
  if (partly_found_ != 0 && !walks_all_ && again_.empty()) search_links_again();
  progress.cursor = {};
  progress.has_work_behind = false;
  return !walks_all_ && again_.empty() && (!is_leaving || (pass.has_found_nothing() && !was_partial));
}

// Returns whether the task is complete on this brick.
Result<bool> Rebalancer::work(Progress::Waiting& waiting) {
  TaskRun& run = *run_;
  const bool is_leaving = run.is_leaving(run.own);
  if (volume_.topology.is_unclean(run.own)) {  // directories may still come back
    waiting.add({}, "A name check (scrub) is running on the brick.");
    return false;
  }
  // Before this pass, which then meets all that can ever come to the brick.
  const auto is_closed = is_leaving ? have_others_flipped(run) : true;
  if (!is_closed) return is_closed;
  if (!run.progress.layouts_done) {
    const auto flips = pass_over_directories(run, DirectoryWork::kFlip, waiting);
    if (!flips) return fail(flips.error());
    run.progress.layouts_done = flips->left == 0;
    if (auto told = run.report(TaskRun::Store::kNo); !told) return fail(told.error());
  }
  if (!run.progress.is_surveyed && run.task.kind != TaskKind::kFixLayout)
    if (auto surveyed = survey_files(run); !surveyed) return fail(surveyed.error());
  if (Progress::Waiting before_walk; is_leaving)
    if (const auto asked = has_leftovers(run, before_walk); !asked) return asked;
  const auto are_files_done = pass_over_files(waiting);
  if (!are_files_done) return are_files_done;
  const auto handovers = run.task.kind == TaskKind::kFixLayout
                             ? DirectoryPass()
                             : pass_over_directories(run, DirectoryWork::kHandover, waiting);
  if (!handovers) return fail(handovers.error());
  has_progressed_ |= handovers->done != 0;
  if (handovers->unflipped != 0) run.progress.layouts_done = false;  // adoption has brought them
  if (!*is_closed) waiting.add({}, "Other bricks still have directories to change, or do not respond.");
  if (!run.progress.layouts_done || !*are_files_done || handovers->left != 0 || !*is_closed) return false;
  return is_leaving ? depart(run, waiting) : true;
}

// Less urgent jobs yield to this one, so it ends before the mover waits for its next pass.
Result<bool> Rebalancer::work_as_job(Progress::Waiting& waiting) {
  Pacer::Job job(pacer_, JobKind::kRebalance);
  run_->set_job(&job);
  const Result<bool> is_complete = work(waiting);
  run_->set_job(nullptr);
  return is_complete;
}

Rebalancer::Next Rebalancer::pass() {
  if (const auto ready = coordinator_.recover().and_then([&] { return begin_run(); }); !ready) {
    spdlog::debug("mover_waits brick={} error={}", coordinator_.culprit(), ready.error().code);
    if (!begin_run()) return Next::kSoon;
    run_->progress.waiting = {};
    run_->progress.waiting.add({}, "The current batch of changes cannot be completed. " + run_->explain(ready.error()));
    if (run_->progress.state == Progress::State::kInProgress)
      static_cast<void>(run_->report(TaskRun::Store::kNo));  // or by the next pass
    return Next::kSoon;
  }
  Progress& progress = run_->progress;
  // A brick whose removal was stopped takes files again. A map from a backup must not find it still empty.
  if (!run_->task.running && progress.state == Progress::State::kCompleted)
    progress.state = Progress::State::kInProgress;
  if (progress.state == Progress::State::kInProgress) {
    const auto moved_before = std::pair(progress.files, progress.directories);
    has_progressed_ = false;
    Progress::Waiting waiting;
    const auto is_complete =
        run_->task.running ? run_->report(TaskRun::Store::kNo).and_then([&] { return work_as_job(waiting); }) : false;
    if (!is_complete && is_complete.error().code != ECANCELED) waiting.add({}, run_->explain(is_complete.error()));
    has_progressed_ |= moved_before != std::pair(progress.files, progress.directories) || run_->is_outdated();
    progress.waiting = std::move(waiting);
    if (!run_->task.running) progress.state = Progress::State::kStopped;
    else if (is_complete && *is_complete && coordinator_.has_released_all())
      progress.state = Progress::State::kCompleted;
    const bool has_ended = progress.state != Progress::State::kInProgress;
    if (!run_->report(has_ended || stop_ ? TaskRun::Store::kYes : TaskRun::Store::kNo)) {
      progress.state = Progress::State::kInProgress;
      return Next::kSoon;
    }
    if (has_ended)
      spdlog::info("mover_ended task={} completed={} files={} bytes={}", progress.task.uuid(),
                   progress.state == Progress::State::kCompleted, progress.files, progress.bytes);
  }
  if (!coordinator_.has_released_all()) return Next::kSoon;
  if (progress.state != Progress::State::kInProgress) return Next::kNothing;
  return has_progressed_ ? Next::kAtOnce : Next::kLater;
}

}  // namespace voldfs::dht
