#include "mgmt/host/examine_task_outcome.h"

#include <fmt/format.h>

#include <algorithm>

#include "mgmt/host/examine.h"

namespace voldfs::mgmt {

namespace {

// Any later task takes the place of the stopped one, and so ends the finding. A fix-layout is the cheapest.
Json stopped_task_finding(const dht::VolumeMap& map) {
  const std::string rebalance = "voldctl volume rebalance " + map.name;
  if (map.task->kind == dht::TaskKind::kFixLayout)
    return finding("warning", "bricks",
                   fmt::format("The fix-layout of volume {} was stopped, so some directories may not use all bricks "
                               "for new files.",
                               map.name),
                   fmt::format("To finish it: {} fix-layout start", rebalance));
  const bool is_removal = map.task->kind == dht::TaskKind::kRemoveBrick;
  return finding("warning", "bricks",
                 fmt::format("The {} of volume {} was stopped, so its files may be spread unevenly.",
                             is_removal ? "remove-brick" : "rebalance", map.name),
                 fmt::format("To spread them evenly: {0} start{1}. To leave them where they are and clear this "
                             "warning: {0} fix-layout start",
                             rebalance, map.task->force ? " force" : ""));
}

// A completed task stays the volume's running one until a command ends it, so `stop` or `commit` ends the finding.
// A leaving brick leaves no file behind, but the others also move files during a removal.
Json left_files_finding(const std::string& volume, const TaskStatus& status) {
  const bool is_removal = status.task.kind == dht::TaskKind::kRemoveBrick;
  const uint64_t skipped = status.sum(&MoverStatus::skipped), failed = status.sum(&MoverStatus::failures);
  std::string what = fmt::format(
      "The {} of volume {} has completed, but not all files were moved ({} skipped, {} failed). These files are still "
      "accessible.",
      is_removal ? "remove-brick" : "rebalance", volume, skipped, failed);
  const auto named = std::ranges::find_if(status.movers, [](const MoverStatus& each) { return !each.waiting.empty(); });
  if (named != status.movers.end()) what += " First entry: " + describe(named->waiting.front());
  const std::string causes = skipped == 0 ? ""
                                          : "A file is skipped if its destination brick is full, if it has hard links "
                                            "outside its brick, or if it has too many hard links. ";
  const std::string rebalance = "voldctl volume rebalance " + volume;
  const std::string remedy =
      is_removal
          ? "These files are on bricks that remain in the volume, so you can commit the removal. A later rebalance can "
            "move them."
          : fmt::format("Fix the cause, and then run: {0} start force. To leave the files where they are: {0} stop",
                        rebalance);
  return finding("warning", "bricks", std::move(what), causes + remedy);
}

}  // namespace

Json examine_task_outcome(const dht::VolumeMap& map, const TaskNotes& notes, const status::Bricks& bricks) {
  Json findings = Json::array();
  if (!map.started || !map.task) return findings;
  const TaskStatus status = TaskStatus::of(map, notes, bricks);
  // The notes are lost if the volume is restored from its bricks. The base epoch still shows a completed rebalance.
  const bool had_work = map.task->force || map.task->base_epoch != map.newest_layout().epoch();
  if (status.state() == TaskState::kStopped && had_work) findings.push_back(stopped_task_finding(map));
  const bool has_left_files = status.sum(&MoverStatus::skipped) != 0 || status.sum(&MoverStatus::failures) != 0;
  if (map.task->running && status.is_complete() && has_left_files)
    findings.push_back(left_files_finding(map.name, status));
  return findings;
}

}  // namespace voldfs::mgmt
