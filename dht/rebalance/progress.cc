#include "dht/rebalance/progress.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "brick/base/text/json_input.h"

namespace voldfs::dht {
namespace {

constexpr double kBytesPerFile = 256u << 10;  // what takes about as long to copy as a file takes to move

status::Nullable<uint64_t> seconds_left(const Progress& progress, uint64_t files_left, uint64_t bytes_left) {
  if (progress.state == Progress::State::kCompleted) return 0;
  const auto work = [](uint64_t files, uint64_t bytes) {
    return static_cast<double>(files) * kBytesPerFile + static_cast<double>(bytes);
  };
  const double done = work(progress.files, progress.bytes);
  if (!progress.is_surveyed || done == 0 || progress.state == Progress::State::kStopped) return {};
  return static_cast<uint64_t>(static_cast<double>(progress.moving_ms) / 1000 * work(files_left, bytes_left) / done);
}

}  // namespace

void Progress::Waiting::add(std::string path, std::string reason) {
  const auto [first, end] = reasons_.equal_range(path);
  if (std::any_of(first, end, [&](const auto& known) { return known.second == reason; })) return;
  if (!has_room()) return count_unlisted();
  bytes_ += path.size() + reason.size();
  reasons_.emplace(std::move(path), std::move(reason));
}

std::string Progress::to_json() const {
  const bool is_complete = state == State::kCompleted;
  const uint64_t files_left = is_complete ? 0 : files_due - std::min(files_due, files + skipped);
  const uint64_t bytes_left = is_complete ? 0 : bytes_due - std::min(bytes_due, bytes);
  status::Moves moves{state, layouts_done, directories, scanned, files, bytes, failed.count(), skipped};
  moves.run_time_s = run_time_ms / 1000;
  moves.bytes_left = bytes_left;
  moves.waiting_count = waiting.count() + failed.count();
  moves.seconds_left = seconds_left(*this, files_left, bytes_left);
  for (const Waiting* list : {&waiting, &failed})
    for (const auto& [path, reason] : list->reasons())
      if (moves.waiting.size() < Waiting::kListedMax) moves.waiting.push_back({path, reason});
  return dump_json(status::MoverReport{std::move(moves), task, is_surveyed, has_work_behind || failed.count() != 0,
                                       files_due, bytes_due, moving_ms, cursor.hex()});
}

Progress Progress::parse(std::string_view json) {
  const auto report = nlohmann::json::parse(json, nullptr, false).get<status::MoverReport>();
  if (report.origin.absent != 0) return {};
  return {.task = report.task,
          .state = report.state == State::kCompleted ? State::kCompleted : State::kInProgress,
          .layouts_done = report.layouts_done,
          .directories = report.directories,
          .scanned = report.scanned,
          .files = report.files,
          .bytes = report.bytes,
          .skipped = report.skipped,
          .run_time_ms = report.run_time_s * 1000,
          .is_surveyed = report.surveyed,
          .files_due = report.files_due,
          .bytes_due = report.bytes_due,
          .moving_ms = report.moving_ms,
          .cursor = Id::parse(report.cursor).value_or(Id{}),
          .has_work_behind = report.work_behind};
}

}  // namespace voldfs::dht
