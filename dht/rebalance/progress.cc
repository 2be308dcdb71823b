#include "dht/rebalance/progress.h"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace voldfs::dht {
namespace {

constexpr const char* kStateWords[] = {"in progress", "completed", "stopped"};  // by Progress::State
constexpr double kBytesPerFile = 256u << 10;  // what takes about as long to copy as a file takes to move

nlohmann::json seconds_left(const Progress& progress, uint64_t files_left, uint64_t bytes_left) {
  if (progress.state == Progress::State::kCompleted) return 0;
  const auto work = [](uint64_t files, uint64_t bytes) {
    return static_cast<double>(files) * kBytesPerFile + static_cast<double>(bytes);
  };
  const double done = work(progress.files, progress.bytes);
  if (!progress.is_surveyed || done == 0 || progress.state == Progress::State::kStopped) return nullptr;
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
  nlohmann::json listed = nlohmann::json::array();
  for (const Waiting* list : {&waiting, &failed})
    for (const auto& [path, reason] : list->reasons())
      if (listed.size() < Waiting::kListedMax) listed.push_back({{"path", path}, {"reason", reason}});
  const nlohmann::json report = {{"task", task.uuid()},
                                 {"state", kStateWords[static_cast<size_t>(state)]},
                                 {"layouts_done", layouts_done},
                                 {"directories", directories},
                                 {"scanned", scanned},
                                 {"files", files},
                                 {"bytes", bytes},
                                 {"failures", failed.count()},
                                 {"skipped", skipped},
                                 {"run_time_s", run_time_ms / 1000},
                                 {"bytes_left", bytes_left},
                                 {"seconds_left", seconds_left(*this, files_left, bytes_left)},
                                 {"waiting_count", waiting.count() + failed.count()},
                                 {"waiting", std::move(listed)},
                                 {"surveyed", is_surveyed},
                                 {"files_due", files_due},
                                 {"bytes_due", bytes_due},
                                 {"moving_ms", moving_ms},
                                 {"cursor", cursor.hex()},
                                 {"work_behind", has_work_behind || failed.count() != 0}};
  return report.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

Progress Progress::parse(std::string_view json) {
  try {
    const auto report = nlohmann::json::parse(json);
    Progress progress;
    progress.task = Id::parse(report.at("task").get<std::string>()).value_or(Id{});
    if (report.at("state") == kStateWords[static_cast<size_t>(State::kCompleted)]) progress.state = State::kCompleted;
    report.at("layouts_done").get_to(progress.layouts_done);
    report.at("directories").get_to(progress.directories);
    report.at("scanned").get_to(progress.scanned);
    report.at("files").get_to(progress.files);
    report.at("bytes").get_to(progress.bytes);
    report.at("skipped").get_to(progress.skipped);
    progress.run_time_ms = report.at("run_time_s").get<uint64_t>() * 1000;
    report.at("surveyed").get_to(progress.is_surveyed);
    report.at("files_due").get_to(progress.files_due);
    report.at("bytes_due").get_to(progress.bytes_due);
    report.at("moving_ms").get_to(progress.moving_ms);
    progress.cursor = Id::parse(report.at("cursor").get<std::string>()).value_or(Id{});
    report.at("work_behind").get_to(progress.has_work_behind);
    return progress;
  } catch (const nlohmann::json::exception&) {
    return {};
  }
}

}  // namespace voldfs::dht
