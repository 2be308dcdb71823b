#include "tools/ctl/cluster/activity/live_top.h"

#include <fmt/format.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <iostream>
#include <limits>
#include <span>
#include <thread>

#include "brick/base/text/json_input.h"
#include "tools/ctl/cluster/activity/activity.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

constexpr double kTopIntervalMinS = 0.1, kTopIntervalMaxS = 3600;
constexpr size_t kTopHeadingLines = 3;  // the title, the note and the cursor's line
constexpr size_t kTopTableLines = 6;    // a blank line and a head for each table

// `names` pairs the titles of the last columns with their keys. They are last because a narrow terminal cuts them.
std::string rate_table(const Json::array_t& rows, const std::vector<std::pair<const char*, std::string>>& names,
                       size_t rows_max) {
  std::vector<std::string> head = {"OPS/S  ", "READ/S   ", "WRITE/S  ", "LATENCY "};  // padded, so that views line up
  for (const auto& [title, key] : names) head.emplace_back(title);
  Table table(std::move(head));
  const size_t shown = rows.size() <= rows_max ? rows.size() : rows_max - 1;
  for (const Json& row : std::span(rows).first(shown)) {
    std::vector<Table::Cell> cells = {"-", "-", "-", "-"};
    if (!row.value("online", true)) cells[0] = {"down", Colour::kBad};
    if (row.contains("ops_per_s")) {
      cells[0] = fmt::format("{:.0f}", row.at("ops_per_s").get<double>());
      cells[1] = bytes_text(row.at("read_bytes_per_s"));
      cells[2] = bytes_text(row.at("written_bytes_per_s"));
      if (!row.at("latency_us").is_null()) cells[3] = fmt::format("{:.0f} us", row.at("latency_us").get<double>());
    }
    for (const auto& [title, key] : names)
      cells.emplace_back(row.at(key).get<std::string>().substr(0, key == "client" ? 8 : std::string::npos));
    table.add(std::move(cells));
  }
  return "\n" + table.text() + (shown < rows.size() ? fmt::format("and {} more\n", rows.size() - shown) : "");
}

std::string top_view(const Json& activity, const std::string& note) {
  std::string text = fmt::format("voldctl top: {} UTC, over {:.1f} s\n", time_text(activity.at("time")),
                                 activity.at("seconds").get<double>());
  if (!note.empty()) text += coloured(note, Colour::kWarning) + "\n";
  winsize window{};
  if (::ioctl(STDOUT_FILENO, TIOCGWINSZ, &window) != 0 || window.ws_row <= kTopHeadingLines)
    return text + activity_text(activity, SIZE_MAX) + "\n";
  // Clears the screen, and turns line wrapping off for this one write. So an interrupt leaves no mode behind.
  return "\033[H\033[J\033[?7l" + text + activity_text(activity, window.ws_row - kTopHeadingLines) + "\033[?7h";
}

Explained<Reading> read_for_top(const Place& place, const std::string& name) {
  if (name == "all") return read_counters(place);
  auto reading = read_counters(place, name);
  if (reading && !reading->state.at("volumes").contains(name)) return explain(take_one_volume(*reading, name).error());
  return reading;
}

}  // namespace

std::string activity_text(const Json& activity, size_t lines_max) {
  auto bricks = activity.at("bricks").get<Json::array_t>();
  const auto& clients = activity.at("clients").get_ref<const Json::array_t&>();
  const auto& operations = activity.at("operations").get_ref<const Json::array_t&>();
  std::ranges::stable_sort(bricks, std::greater(),
                           [](const Json& row) { return row.value("ops_per_s", std::numeric_limits<double>::max()); });
  size_t rows = std::max({bricks.size(), clients.size(), operations.size()});
  const auto fitted = [&](const Json::array_t& table) { return std::min(table.size(), rows); };
  while (rows > 2 && kTopTableLines + fitted(bricks) + fitted(clients) + fitted(operations) > lines_max) --rows;
  return rate_table(bricks, {{"VOLUME", "volume"}, {"BRICK", "brick"}}, rows) +
         rate_table(clients, {{"VOLUME", "volume"}, {"CLIENT", "client"}, {"HOST", "host"}}, rows) +
         rate_table(operations, {{"OPERATION", "name"}}, rows);
}

Explained<Report> live_top(const Place& place, const TopOptions& options) {
  using Seconds = std::chrono::duration<double>;
  if (!(options.interval_s >= kTopIntervalMinS && options.interval_s <= kTopIntervalMaxS) || options.count < 1)
    return wrong_line(fmt::format("top: --interval must be from {} to {} seconds, and --count must be at least 1.",
                                  kTopIntervalMinS, kTopIntervalMaxS));
  // A reading has the time of its start: the bricks that answer do so long before a silent one is given up.
  auto before_at = std::chrono::steady_clock::now();
  auto before = read_for_top(place, options.volume);
  if (!before) return explain("top: " + before.error());
  for (int64_t view = 0; view < options.count && std::cout; ++view) {
    std::this_thread::sleep_until(before_at + Seconds(options.interval_s));
    const auto after_at = std::chrono::steady_clock::now();
    auto after = read_for_top(place, options.volume);
    if (!after) return explain("top: " + after.error());
    Json activity = activity_between(*before, *after, Seconds(after_at - before_at).count());
    activity.update({{"time", std::time(nullptr)}, {"about", after->about()}});
    std::cout << (place.json ? dump_json(activity) + "\n" : top_view(activity, after->note())) << std::flush;
    before = std::move(after);
    before_at = after_at;
  }
  Report report = report_of(*before, "", Json::object());
  report.printed = true;
  return report;
}

}  // namespace voldfs::ctl
