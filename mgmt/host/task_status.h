#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "mgmt/state/cluster_state.h"

// The progress of a volume's task, put together from what its bricks report. Pure.
namespace voldfs::mgmt {

enum class TaskState { kNotStarted, kInProgress, kCompleted, kStopped, kDown };

// gluster's words, and "down" for a brick that does not answer.
const char* to_string(TaskState state);

// What one brick reports of the task.
struct MoverStatus {
  struct Waiting {
    std::string path;  // empty: the brick as a whole
    std::string reason;
  };

  Id id;
  std::string node, path;
  bool leaving = false, unclean = false, layouts_done = false;
  TaskState state = TaskState::kDown;
  uint64_t directories = 0, scanned = 0, files = 0, bytes = 0, failures = 0, skipped = 0;
  uint64_t run_time_s = 0, bytes_left = 0, waiting_count = 0;
  std::optional<uint64_t> seconds_left;
  std::vector<Waiting> waiting;  // may be fewer than waiting_count

  // `live` is the brick's entry from ask_bricks(), or null. A field of the wrong type counts as absent.
  static MoverStatus of(const dht::BrickEntry& brick, const Json& live, const Id& task);
  std::string name() const { return node + ":" + path; }
};

struct TaskStatus {
  dht::Task task;
  TaskNotes notes;
  std::vector<MoverStatus> movers;  // of the bricks that are not gone

  // `bricks` has the entries from ask_bricks(), by id. REQUIRES: the map has a task.
  static TaskStatus of(const dht::VolumeMap& map, const TaskNotes& notes, const Json& bricks);

  // kInProgress, kCompleted or kStopped.
  TaskState state() const;
  // Whether every brick is up and clean, and has completed the task.
  bool is_complete() const;
  // A line for each brick that keeps the task from being complete, and for the first files that wait.
  std::string what_is_left() const;
  // The longest estimate of a brick. No value: a brick that is not done has none.
  std::optional<uint64_t> seconds_left() const;
  // The schema Task of openapi.json.
  Json to_json() const;
};

// Untrusted text, whole and on one line, without anything that a terminal would act on.
std::string printable(std::string_view text);
// "PATH: REASON", or the reason alone. Printable.
std::string describe(const MoverStatus::Waiting& waiting);

}  // namespace voldfs::mgmt
