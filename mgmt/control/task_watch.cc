#include "mgmt/control/task_watch.h"

#include <spdlog/spdlog.h>

#include "brick/base/clock.h"
#include "mgmt/host/brick_questions.h"
#include "mgmt/host/snapshot_needs.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

namespace {

constexpr uint32_t kAskMoversMs = 700;  // all together; the watch has other things to look at
constexpr int64_t kWatchSearchSliceMs = 1'000;
constexpr int64_t kCommitRefusedAgainMs = 30'000;

}  // namespace

void TaskWatch::look(const ClusterState& state) {
  std::set<Id> running;
  std::vector<VolumePtr> watched;
  std::vector<BrickContact> contacts;
  for (const auto& [name, volume] : state.volumes) {
    if (!volume->map.has_running_task()) continue;
    running.insert(volume->map.task->id);
    if (reported_.contains(volume->map.task->id) && !volume->task_notes.auto_commit) continue;
    watched.push_back(volume);
    for (BrickContact& contact : contacts_of(*volume)) contacts.push_back(std::move(contact));
  }
  std::erase_if(reported_, [&](const Id& task) { return !running.contains(task); });
  std::erase_if(held_until_ms_, [](const auto& entry) { return entry.second <= boottime_ms(); });
  const status::Bricks bricks = ask_bricks(contacts, kAskMoversMs);
  for (const VolumePtr& volume : watched) {
    const TaskStatus status = TaskStatus::of(volume->map, volume->task_notes, bricks);
    if (!status.is_complete()) continue;
    if (reported_.insert(status.task.id).second) {
      events_.seen("volume.task-completed", {{"volume", volume->map.name},
                                             {"task", status.task.id.uuid()},
                                             {"kind", to_string(status.task.kind)},
                                             {"files", status.sum(&MoverStatus::files)},
                                             {"bytes", status.sum(&MoverStatus::bytes)}});
    }
    if (volume->task_notes.auto_commit) commit_removal(state, *volume);
  }
}

// A failure is tried again at the next look.
void TaskWatch::commit_removal(const ClusterState& state, const Volume& volume) {
  if (held_until_ms_.contains(volume.map.task->id)) return;
  const auto allowed = snapshots_in_way_of_removal(volume).and_then([&](const auto& snapshots) -> Explained<void> {
    if (!snapshots.empty()) return explain(snapshots_refusal(volume, snapshots));
    return node_.left_files().run(volume, kWatchSearchSliceMs);
  });
  if (!allowed) {
    if (node_.left_files().is_unfinished(volume)) return;
    held_until_ms_[volume.map.task->id] = boottime_ms() + kCommitRefusedAgainMs;
    spdlog::warn("removal_not_committed volume={} reason=\"{}\"", volume.map.name, allowed.error());
    return;
  }
  RemoveBrickCommit command{change_of(state, volume.map)};
  command.completed = volume.map.task->id;
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (is_leaving(brick)) command.leaving.push_back(brick.id);
  }
  const Json done = node_.commit_here(new_command(command));
  if (!done.value("ok", false))
    spdlog::warn("removal_not_committed volume={} reason=\"{}\"", volume.map.name, done.value("error", ""));
}

}  // namespace voldfs::mgmt
