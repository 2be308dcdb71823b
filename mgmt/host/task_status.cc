#include "mgmt/host/task_status.h"

#include <algorithm>

#include "brick/base/text/user_text.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/status_fields.h"

namespace voldfs::mgmt {

namespace {

constexpr size_t kWaitingNamedMax = 10;  // of each brick, in a refusal

Json json_of(const std::optional<uint64_t>& number) { return number ? Json(*number) : Json(); }

Json json_of(const MoverStatus& mover) {
  Json waiting = Json::array();
  for (const MoverStatus::Waiting& each : mover.waiting)
    waiting.push_back({{"path", each.path}, {"reason", each.reason}});
  return {{"id", mover.id.uuid()},
          {"node", mover.node},
          {"path", mover.path},
          {"leaving", mover.leaving},
          {"unclean", mover.unclean},
          {"state", to_string(mover.state)},
          {"layouts_done", mover.layouts_done},
          {"directories", mover.directories},
          {"scanned", mover.scanned},
          {"files", mover.files},
          {"bytes", mover.bytes},
          {"failures", mover.failures},
          {"skipped", mover.skipped},
          {"run_time_s", mover.run_time_s},
          {"bytes_left", mover.bytes_left},
          {"seconds_left", json_of(mover.seconds_left)},
          {"waiting_count", mover.waiting_count},
          {"waiting", std::move(waiting)}};
}

// The rest of a sentence about the brick. Empty: it is done.
std::string obstacle_of(const MoverStatus& mover) {
  if (mover.state == TaskState::kDown) return "does not answer";
  if (mover.unclean) return "is still being scrubbed, after a crash or the loss of its disk";
  if (mover.state == TaskState::kCompleted) return "";
  if (mover.state != TaskState::kInProgress) return "has not begun the task";
  if (!mover.layouts_done) return "is still changing the layouts of directories";
  return "is still moving files: about " + std::to_string(mover.bytes_left) + " bytes are left, and " +
         std::to_string(mover.waiting_count) + " wait";
}

}  // namespace

const char* to_string(TaskState state) {
  constexpr const char* kWords[] = {"not started", "in progress", "completed", "stopped", "down"};
  return kWords[static_cast<size_t>(state)];
}

MoverStatus MoverStatus::of(const dht::BrickEntry& brick, const Json& live, const Id& task) {
  MoverStatus status;
  status.id = brick.id;
  status.node = brick.node;
  status.path = brick.path;
  status.leaving = is_leaving(brick);
  if (member_of(live, "online") != true) return status;
  const auto primary = std::ranges::find(brick.replicas, ReplicaReport::of(live).id, &ReplicaEntry::id);
  if (primary != brick.replicas.end()) {
    status.node = primary->node;
    status.path = primary->path;
  }
  status.unclean = member_of(live, "unclean") == true;
  status.state = TaskState::kNotStarted;
  const Json& mover = member_of(live, "mover");
  if (Id::parse(text_in(mover, "task")) != task) return status;
  const std::string state = text_in(mover, "state");
  status.state = state == "completed" ? TaskState::kCompleted
                 : state == "stopped" ? TaskState::kStopped
                                      : TaskState::kInProgress;
  status.layouts_done = member_of(mover, "layouts_done") == true;
  const auto count = [&](const char* key) { return count_in(mover, key).value_or(0); };
  status.directories = count("directories");
  status.scanned = count("scanned");
  status.files = count("files");
  status.bytes = count("bytes");
  status.failures = count("failures");
  status.skipped = count("skipped");
  status.run_time_s = count("run_time_s");
  status.bytes_left = count("bytes_left");
  status.seconds_left = count_in(mover, "seconds_left");
  for (const Json& each : member_of(mover, "waiting")) {
    if (each.is_object()) status.waiting.push_back({text_in(each, "path"), text_in(each, "reason")});
  }
  status.waiting_count = std::max<uint64_t>(count("waiting_count"), status.waiting.size());
  return status;
}

TaskStatus TaskStatus::of(const dht::VolumeMap& map, const TaskNotes& notes, const Json& bricks) {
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
    if (!mover.seconds_left) return std::nullopt;
    longest = std::max(longest, *mover.seconds_left);
  }
  return longest;
}

Json TaskStatus::to_json() const {
  Json bricks = Json::array();
  uint64_t files = 0, bytes = 0, bytes_left = 0;
  for (const MoverStatus& mover : movers) {
    bricks.push_back(json_of(mover));
    files += mover.files;
    bytes += mover.bytes;
    bytes_left += mover.bytes_left;
  }
  return {{"id", task.id.uuid()},
          {"kind", to_string(task.kind)},
          {"force", task.force},
          {"running", task.running},
          {"auto_commit", notes.auto_commit},
          {"state", to_string(state())},
          {"files", files},
          {"bytes", bytes},
          {"bytes_left", bytes_left},
          {"seconds_left", json_of(seconds_left())},
          {"bricks", std::move(bricks)}};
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

std::string describe(const MoverStatus::Waiting& waiting) {
  return printable(waiting.path.empty() ? waiting.reason : waiting.path + ": " + waiting.reason);
}

}  // namespace voldfs::mgmt
