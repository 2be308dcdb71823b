#include "mgmt/api/task_metrics.h"

#include <vector>
#include <fmt/format.h>

#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

namespace {

struct MoverGauge {
  const char* name;
  const char* help;
  uint64_t (*value)(const MoverStatus& mover);
};

// Gauges, because each task begins at 0.
constexpr MoverGauge kMoverGauges[] = {
    {"in_progress", "Whether the brick has work left in its volume's task.",
     [](const MoverStatus& mover) -> uint64_t {
       return mover.state == TaskState::kInProgress || mover.state == TaskState::kNotStarted ? 1 : 0;
     }},
    {"leaving", "Whether the brick is leaving its volume.",
     [](const MoverStatus& mover) -> uint64_t { return mover.leaving ? 1 : 0; }},
    {"directories", "Directories whose layout the task has changed.",
     [](const MoverStatus& mover) { return mover.directories; }},
    {"scanned_files", "Files that the task has looked at.", [](const MoverStatus& mover) { return mover.scanned; }},
    {"moved_files", "Files that the task has moved off the brick.",
     [](const MoverStatus& mover) { return mover.files; }},
    {"moved_bytes", "Bytes that the task has moved off the brick.",
     [](const MoverStatus& mover) { return mover.bytes; }},
    {"left_bytes", "Bytes that are still to move off the brick; an estimate.",
     [](const MoverStatus& mover) { return mover.bytes_left; }},
    {"failures", "Moves that have failed in the task.", [](const MoverStatus& mover) { return mover.failures; }},
    {"skipped_files", "Files that the task has skipped.", [](const MoverStatus& mover) { return mover.skipped; }},
    {"waiting_files", "Files that cannot move at present.",
     [](const MoverStatus& mover) { return mover.waiting_count; }},
};

}  // namespace

std::string task_metrics(const ClusterState& state, const Json& bricks) {
  std::vector<std::pair<std::string, MoverStatus>> movers;  // with their labels
  for (const auto& [name, volume] : state.volumes) {
    if (!volume->map.task) continue;
    for (MoverStatus& mover : TaskStatus::of(volume->map, volume->task_notes, bricks).movers) {
      if (mover.state == TaskState::kDown) continue;  // or of another node
      std::string labels = "{brick=\"" + mover.id.uuid() + "\",volume=\"" + volume->map.volume.uuid() + "\"}";
      movers.emplace_back(std::move(labels), std::move(mover));
    }
  }
  if (movers.empty()) return "";
  std::string text;
  for (const MoverGauge& gauge : kMoverGauges) {
    const std::string name = std::string("voldfs_mgmt_task_") + gauge.name;
    text += fmt::format("# HELP {0} {1}\n# TYPE {0} gauge\n", name, gauge.help);
    for (const auto& [labels, mover] : movers) text += fmt::format("{}{} {}\n", name, labels, gauge.value(mover));
  }
  return text;
}

}  // namespace voldfs::mgmt
