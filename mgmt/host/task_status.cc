#include "mgmt/host/task_status.h"

#include <algorithm>

#include "brick/base/text/user_text.h"
#include "mgmt/host/set_status.h"

namespace voldfs::mgmt {

namespace {

constexpr size_t kWaitingNamedMax = 10;  // of each brick, in a refusal

// The rest of a sentence about the brick. Empty: it is done.
std::string obstacle_of(const MoverStatus& mover) {
  if (mover.state == TaskState::kDown) return "is offline or does not respond";
  if (mover.unclean) return "is still running the name check (scrub) that follows a crash or the loss of its disk";
  if (mover.state == TaskState::kCompleted) return "";
  if (mover.state != TaskState::kInProgress) return "has not started the task";
  if (!mover.layouts_done) return "is still updating directory layouts";
  return "is still moving files (about " + std::to_string(mover.bytes_left) + " bytes left, " +
         std::to_string(mover.waiting_count) + " waiting)";
}

}  // namespace

MoverStatus MoverStatus::of(const dht::BrickEntry& brick, const status::Brick& live, const Id& task) {
  const status::Moves none{live.online ? TaskState::kNotStarted : TaskState::kDown};
  MoverStatus mover{live.online && live.mover->task == task ? *live.mover : none,
                    brick.id,
                    brick.node,
                    brick.path,
                    is_leaving(brick),
                    *live.unclean};
  const auto primary = std::ranges::find(brick.replicas, live.replica->id, &ReplicaEntry::id);
  if (primary != brick.replicas.end()) mover.node = primary->node, mover.path = primary->path;
  mover.waiting_count = std::max<uint64_t>(mover.waiting_count, mover.waiting.size());
  return mover;
}

TaskStatus TaskStatus::of(const dht::VolumeMap& map, const TaskNotes& notes, const status::Bricks& bricks) {
  TaskStatus status{*map.task, notes, {}};
  for (const dht::BrickEntry& brick : map.bricks) {
    if (is_gone(brick)) continue;
    MoverStatus mover = MoverStatus::of(brick, serving_entry(brick, bricks), map.task->id);
    // A brick may have been restarted or added since the task ended.
    if (!map.task->running && mover.state != TaskState::kDown && mover.state != TaskState::kCompleted)
      mover.state = notes.completed ? TaskState::kCompleted : TaskState::kStopped;
    status.movers.push_back(std::move(mover));
  }
  return status;
}

TaskState TaskStatus::state() const {
  if (task.running) return is_complete() ? TaskState::kCompleted : TaskState::kInProgress;
  return notes.completed ? TaskState::kCompleted : TaskState::kStopped;
}

bool TaskStatus::is_complete() const {
  return std::ranges::all_of(movers, [](const MoverStatus& mover) { return obstacle_of(mover).empty(); });
}

std::string TaskStatus::what_is_left() const {
  std::string text;
  for (const MoverStatus& mover : movers) {
    const std::string obstacle = obstacle_of(mover);
    if (obstacle.empty()) continue;
    text += "\n  Brick " + printable(mover.name()) + " " + obstacle + ".";
    for (size_t i = 0; i < std::min(mover.waiting.size(), kWaitingNamedMax); ++i)
      text += "\n    " + describe(mover.waiting[i]);
  }
  return text;
}

std::optional<uint64_t> TaskStatus::seconds_left() const {
  if (state() != TaskState::kInProgress) return std::nullopt;
  uint64_t longest = 0;
  for (const MoverStatus& mover : movers) {
    if (obstacle_of(mover).empty()) continue;
    if (!mover.seconds_left.has_value()) return std::nullopt;
    longest = std::max(longest, *mover.seconds_left);
  }
  return longest;
}

uint64_t TaskStatus::sum(uint64_t status::Moves::*field) const {
  uint64_t total = 0;
  for (const MoverStatus& mover : movers) total += mover.*field;
  return total;
}

Json TaskStatus::to_json() const {
  TaskSummary summary{task.id.uuid(),
                      task.kind,
                      task.force,
                      task.running,
                      notes.auto_commit,
                      state(),
                      sum(&MoverStatus::files),
                      sum(&MoverStatus::bytes),
                      sum(&MoverStatus::bytes_left)};
  summary.seconds_left.held = seconds_left();
  summary.bricks = movers;
  return status::written(summary);
}

std::string printable(std::string_view text) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  const std::string valid = escape_invalid_utf8(text);
  std::string out;
  const auto escape = [&](unsigned char byte) { out += {'\\', 'x', kDigits[byte >> 4U], kDigits[byte & 15U]}; };
  for (size_t i = 0; i < valid.size(); ++i) {
    const auto byte = static_cast<unsigned char>(valid[i]);
    if (byte == 0xc2 && static_cast<unsigned char>(valid[i + 1]) < 0xa0) {  // U+0080 to U+009F are controls too
      escape(byte);
      escape(static_cast<unsigned char>(valid[++i]));
    } else if (byte < ' ' || byte == 0x7f) {
      escape(byte);
    } else {
      out += valid[i];
    }
  }
  return out;
}

std::string describe(const status::Waiting& waiting) {
  return printable(waiting.path.empty() ? waiting.reason : waiting.path + ": " + waiting.reason);
}

}  // namespace voldfs::mgmt
