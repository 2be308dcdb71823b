#include "tools/ctl/cluster/tasks/task_text.h"

#include <algorithm>

#include "brick/base/text/json_input.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {

namespace {

using mgmt::MoverStatus;
using mgmt::TaskState;

constexpr size_t kBarWidth = 24;

std::string state_word(const dht::Task& task, TaskState state) {
  const bool is_plain = task.kind != dht::TaskKind::kFixLayout || state == TaskState::kDown;
  return std::string(is_plain ? "" : "fix-layout ") + to_string(state);
}

std::vector<Table::Cell> mover_row(const dht::Task& task, const MoverStatus& mover) {
  const Colour colour = mover.state == TaskState::kCompleted ? Colour::kGood
                        : mover.state == TaskState::kDown    ? Colour::kBad
                                                             : Colour::kNone;
  const auto known = [&](std::string text) { return mover.state == TaskState::kDown ? "-" : std::move(text); };
  const bool has_estimate = mover.state == TaskState::kInProgress && mover.seconds_left.has_value();
  return {mgmt::printable(mover.name()),           known(std::to_string(mover.files)),
          known(bytes_text(mover.bytes)),          known(std::to_string(mover.scanned)),
          known(std::to_string(mover.failures)),   known(std::to_string(mover.skipped)),
          {state_word(task, mover.state), colour}, known(duration_text(mover.run_time_s)),
          known(bytes_text(mover.bytes_left)),     has_estimate ? duration_text(*mover.seconds_left) : "-"};
}

std::string waiting_text(const MoverStatus& mover) {
  std::string text;
  if (mover.unclean) text += "  The brick is running a name check (scrub) after a crash or the loss of its disk.\n";
  for (const status::Waiting& waiting : mover.waiting) text += "  " + mgmt::describe(waiting) + "\n";
  if (mover.waiting_count > mover.waiting.size())
    text += "  and " + std::to_string(mover.waiting_count - mover.waiting.size()) + " more\n";
  return text.empty() ? "" : "Waiting on " + mgmt::printable(mover.name()) + ":\n" + text;
}

}  // namespace

std::string duration_text(uint64_t seconds) {
  const auto two_digits = [](uint64_t number) { return (number < 10 ? ":0" : ":") + std::to_string(number); };
  return std::to_string(seconds / 3600) + two_digits(seconds / 60 % 60) + two_digits(seconds % 60);
}

std::optional<mgmt::TaskStatus> task_of(const Json& volume, const status::Bricks& bricks) {
  if (!volume.at("map").contains("task")) return std::nullopt;
  const auto map = dht::VolumeMap::parse(volume.at("map").dump());
  if (!map) throw BadField(map.error());
  if (!map->task) return std::nullopt;
  return mgmt::TaskStatus::of(*map, {volume.value("task_completed", false), volume.value("task_auto_commit", false)},
                              bricks);
}

std::string task_status_text(const mgmt::TaskStatus& status) {
  Table table({"Node", "Rebalanced-files", "size", "scanned", "failures", "skipped", "status", "run time in h:m:s",
               "size left", "time left"});
  for (const MoverStatus& mover : status.movers) table.add(mover_row(status.task, mover));
  std::string text = table.text();
  if (status.state() != TaskState::kInProgress) return text;
  const auto seconds = status.seconds_left();
  text += "Estimated time left for rebalance to complete : " + (seconds ? duration_text(*seconds) : "unknown") + "\n";
  for (const MoverStatus& mover : status.movers) text += waiting_text(mover);
  return text;
}

std::string task_summary_text(const mgmt::TaskStatus& status) {
  const bool is_removal = status.task.kind == dht::TaskKind::kRemoveBrick;
  std::string text = std::string("Task                 : ") + (is_removal ? "Remove brick" : "Rebalance") +
                     "\nID                   : " + status.task.id.uuid() + "\n";
  std::string leaving;
  for (const MoverStatus& mover : status.movers) leaving += mover.leaving ? mgmt::printable(mover.name()) + "\n" : "";
  if (!leaving.empty()) text += "Removed bricks:\n" + leaving;
  return text + "Status               : " + state_word(status.task, status.state()) + "\n";
}

double task_share_done(const mgmt::TaskStatus& status) {
  if (status.is_complete()) return 1;
  const auto bytes = static_cast<double>(status.sum(&MoverStatus::bytes));
  const auto left = static_cast<double>(status.sum(&MoverStatus::bytes_left));
  return std::min(bytes / std::max(bytes + left, 1.0), 0.99);
}

std::string task_progress_text(const mgmt::TaskStatus& status) {
  const uint64_t files = status.sum(&MoverStatus::files), directories = status.sum(&MoverStatus::directories);
  const uint64_t bytes = status.sum(&MoverStatus::bytes);
  const uint64_t waiting = status.sum(&MoverStatus::waiting_count);
  const auto down = std::ranges::count(status.movers, TaskState::kDown, &MoverStatus::state);
  const bool layouts_done = std::ranges::count(status.movers, false, &MoverStatus::layouts_done) == down;
  const auto percent = static_cast<size_t>(100 * task_share_done(status));
  const size_t filled = kBarWidth * percent / 100;
  std::string text =
      "[" + std::string(filled, '#') + std::string(kBarWidth - filled, '.') + "] " + std::to_string(percent) + "% ";
  text += layouts_done ? std::to_string(files) + " files, " + bytes_text(bytes)
                       : std::to_string(directories) + " directories";
  if (const auto seconds = status.seconds_left()) text += ", " + duration_text(*seconds) + " left";
  if (waiting != 0) text += ", " + std::to_string(waiting) + " waiting";
  if (down != 0) text += ", " + std::to_string(down) + " down";
  return text;
}

}  // namespace voldfs::ctl
