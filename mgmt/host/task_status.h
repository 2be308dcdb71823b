#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/status/status.h"
#include "mgmt/state/cluster_state.h"

// The progress of a volume's task, put together from what its bricks report. Pure.
namespace voldfs::mgmt {

using status::TaskState;

// One brick's part in the task.
struct MoverStatus : status::Moves {
  Id id;
  std::string node, path;
  bool leaving = false, unclean = false;
  VOLDFS_FIELDS_AFTER(status::Moves, id, node, path, leaving, unclean);

  static MoverStatus of(const dht::BrickEntry& brick, const status::Brick& live, const Id& task);
  std::string name() const { return node + ":" + path; }
};

// The schema Task of openapi.json.
struct TaskSummary {
  std::string id;
  OpenEnum<dht::TaskKind> kind;
  bool force = false, running = false, auto_commit = false;
  TaskState state = TaskState::kInProgress;
  uint64_t files = 0, bytes = 0, bytes_left = 0;
  status::Nullable<uint64_t> seconds_left{};
  std::vector<MoverStatus> bricks{};
  VOLDFS_FIELDS(id, kind, force, running, auto_commit, state, files, bytes, bytes_left, seconds_left, bricks);
};

struct TaskStatus {
  dht::Task task;
  TaskNotes notes;
  std::vector<MoverStatus> movers;  // of the bricks that are not gone

  // REQUIRES: the map has a task.
  static TaskStatus of(const dht::VolumeMap& map, const TaskNotes& notes, const status::Bricks& bricks);

  // kInProgress, kCompleted or kStopped.
  TaskState state() const;
  // Whether every brick is up and clean, and has completed the task.
  bool is_complete() const;
  // A line for each brick that keeps the task from being complete, and for the first files that wait.
  std::string what_is_left() const;
  // The longest estimate of a brick. No value: a brick that is not done has none.
  std::optional<uint64_t> seconds_left() const;
  uint64_t sum(uint64_t status::Moves::*field) const;
  Json to_json() const;  // of a TaskSummary
};

// Untrusted text, whole and on one line, without anything that a terminal would act on.
std::string printable(std::string_view text);
// "PATH: REASON", or the reason alone. Printable.
std::string describe(const status::Waiting& waiting);

}  // namespace voldfs::mgmt
