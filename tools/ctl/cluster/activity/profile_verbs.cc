#include "tools/ctl/cluster/activity/profile_verbs.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>

#include "mgmt/util/files.h"
#include "tools/ctl/cluster/activity/activity.h"
#include "tools/ctl/cluster/activity/counted_volume.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

// The work of a brick since `mark`, which is an earlier status of it, or empty for its start. The operation that took
// the most time comes first.
Json profile_since(const status::Brick& mark, const status::Brick& live) {
  Work total;
  Json::array_t rows;
  for (const auto& [name, counters] : *live.operations) {
    const Work work = Work::of_operation(live, name).since(Work::of_operation(mark, name));
    if (work.calls == 0 || !is_file_operation(name)) continue;
    total += work;
    Json row = {{"name", name},
                {"calls", work.calls},
                {"errors", work.errors},
                {"total_us", work.microseconds},
                {"average_us", work.average_us()}};
    if (!mark.operations.has_value())  // quantiles cannot be subtracted
      row.update({{"p50_us_below", counters.p50_us_below}, {"p99_us_below", counters.p99_us_below}});
    rows.push_back(std::move(row));
  }
  const auto time_of = [](const Json& row) { return row.at("total_us").get<double>(); };
  std::ranges::stable_sort(rows, std::greater(), time_of);
  for (Json& row : rows) row["percent"] = 100 * time_of(row) / std::max(static_cast<double>(total.microseconds), 1.0);
  return {{"seconds", *live.uptime_s - *mark.uptime_s},
          {"read_bytes", total.read_bytes},
          {"written_bytes", total.written_bytes},
          {"operations", std::move(rows)}};
}

std::string profile_text(const std::string& title, const Json& stats) {
  Table table({"Operation", "Calls", "Errors", "Time", "Average", "Median", "99%"});
  for (const Json& row : stats.at("operations")) {
    const auto bound = [&](const char* key) { return row.contains(key) ? "<" + row.at(key).dump() + " us" : "-"; };
    table.add({row.at("name").get<std::string>(), row.at("calls").dump(), row.at("errors").dump(),
               fmt::format("{:.1f}%", row.at("percent").get<double>()),
               fmt::format("{:.0f} us", row.at("average_us").get<double>()), bound("p50_us_below"),
               bound("p99_us_below")});
  }
  return fmt::format("{}: {} s, {} read, {} written\n{}\n", title, stats.at("seconds").dump(),
                     bytes_text(stats.at("read_bytes")), bytes_text(stats.at("written_bytes")),
                     stats.at("operations").empty() ? "" : table.text());
}

// Empty if the brick has none, or has restarted since.
Json mark_of(const Json& marks, const CountedVolume::Brick& brick) {
  const auto found = marks.find(brick.id);
  return found != marks.end() && is_same_process(*found, brick.live) ? *found : Json::object();
}

void show_profile(const CountedVolume::Brick& brick, const Json& mark, const VerbLine& line, Report& report) {
  Json entry = brick.heading();
  report.text += "Brick: " + brick.name + (brick.answers() ? "\n" : "\nThe brick does not respond.\n\n");
  if (brick.answers() && !line.has("incremental")) {
    entry["cumulative"] = profile_since({}, brick.live);
    report.text += profile_text("Cumulative", entry["cumulative"]);
  }
  if (brick.answers() && !line.has("cumulative")) {
    Json& interval = entry["interval"] = profile_since(mark, brick.live);
    interval["number"] = mark.value("number", 0);
    report.text += profile_text("Interval " + interval["number"].dump(), interval);
  }
  report.json["bricks"].push_back(std::move(entry));
}

// A brick that does not answer keeps its mark.
Explained<bool> begin_interval(const std::string& path, const CountedVolume& volume, Json marks, bool is_first) {
  for (const CountedVolume::Brick& brick : volume.bricks) {
    if (!brick.answers()) continue;
    const status::Brick& live = brick.live;
    Json mark =
        status::Brick{.pid = live.pid, .since = live.since, .operations = live.operations, .uptime_s = live.uptime_s};
    mark["number"] = is_first ? 0 : mark_of(marks, brick).value("number", 0) + 1;
    marks[brick.id] = std::move(mark);
  }
  return mgmt::ensure_file(path, mgmt::document_text({{"marks", std::move(marks)}}), 0600);
}

}  // namespace

Explained<Report> profile(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"];
  auto volume = CountedVolume::read(place, name);
  if (!volume) return explain("volume profile: " + volume.error());
  Report& report = volume->report;
  const std::string path = place.run_dir + "/profiles/" + volume->id + ".json";
  // Without readable marks, the interval is the whole life of each brick.
  const Json marks = mgmt::read_document(path).value_or(Json::object()).value("marks", Json::object());

  const bool shows = line.has("info") && !line.has("clear");
  if (shows) {
    for (const CountedVolume::Brick& brick : volume->bricks) show_profile(brick, mark_of(marks, brick), line, report);
  } else {
    report.text = "volume profile: " + name + ": success\n";
  }
  if (std::error_code error; line.has("stop") && !std::filesystem::remove(path, error) && error)
    return explain("volume profile: " + path + " cannot be removed: " + error.message() + ".");
  if (line.has("stop") || line.has("peek") || line.has("cumulative")) return report;
  if (const auto begun = begin_interval(path, *volume, marks, !shows); !begun) {
    if (!shows) return explain("volume profile: " + begun.error());
    add_note(report, "A new interval could not be started. " + begun.error());
    report.exit_code = kExitPartial;
  }
  return report;
}

}  // namespace voldfs::ctl
