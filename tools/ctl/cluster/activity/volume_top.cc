#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "tools/ctl/cluster/activity/activity.h"
#include "tools/ctl/cluster/activity/counted_volume.h"
#include "tools/ctl/cluster/activity/profile_verbs.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

struct Ranking {
  std::string_view word;
  const char* operation;
  const char* bricks_by;
  const char* clients_by;
};

// Opening a directory asks no brick, so opendir shows the listings too.
constexpr Ranking kRankings[] = {
    {"open", "open", "calls", "requests"},
    {"read", "read", "calls", "read_bytes"},
    {"write", "write", "calls", "written_bytes"},
    {"opendir", "readdir", "calls", "requests"},
    {"readdir", "readdir", "calls", "requests"},
    {"read-perf", "read", "bytes_per_s", "read_bytes"},
    {"write-perf", "write", "bytes_per_s", "written_bytes"},
};

struct RankingRequest {
  const Ranking* ranking = nullptr;
  size_t clients_max = 100;  // of each brick; 0: all
};

void rank_by(const char* key, Json::array_t& rows) {
  std::ranges::stable_sort(rows, std::greater(), [&](const Json& row) { return row.value(key, -1.0); });
}

Json ranked_brick(const CountedVolume::Brick& brick, const RankingRequest& request) {
  Json row = brick.heading();
  if (!brick.answers()) return row;
  Json::array_t clients;
  for (const status::Client& client : *brick.live.clients) {
    const Work work = Work::of_client(client);
    clients.push_back({{"client", client.client},
                       {"host", client.host},
                       {"requests", work.calls},
                       {"read_bytes", work.read_bytes},
                       {"written_bytes", work.written_bytes}});
  }
  rank_by(request.ranking->clients_by, clients);
  if (request.clients_max != 0) clients.resize(std::min(clients.size(), request.clients_max));
  const Work work = Work::of_operation(brick.live, request.ranking->operation);
  const uint64_t bytes = work.read_bytes + work.written_bytes;
  const double busy_s = static_cast<double>(work.microseconds) / 1e6;
  row.update({{"calls", work.calls},
              {"bytes", bytes},
              {"average_us", work.average_us()},
              {"bytes_per_s", busy_s > 0 ? static_cast<double>(bytes) / busy_s : 0.0},
              {"open_files", *brick.live.open_files},
              {"clients", std::move(clients)}});
  return row;
}

std::string ranked_brick_text(const Json& row, const Ranking& ranking) {
  std::string text = "Brick: " + row.at("brick").get<std::string>() + "\n";
  if (!row.contains("calls")) return text + "The brick does not respond.\n\n";
  text += fmt::format("{}: {} calls, {:.0f} us each, {} at {}/s; open files: {}\n", ranking.operation,
                      row.at("calls").dump(), row.at("average_us").get<double>(), bytes_text(row.at("bytes")),
                      bytes_text(row.at("bytes_per_s")), row.at("open_files").dump());
  Table table({"Hostname", "Client", "Requests", "Read", "Written"});
  for (const Json& each : row.at("clients")) {
    table.add({each.at("host").get<std::string>(), each.at("client").get<std::string>().substr(0, 8),
               each.at("requests").dump(), bytes_text(each.at("read_bytes")), bytes_text(each.at("written_bytes"))});
  }
  return text + (row.at("clients").empty() ? "" : table.text()) + "\n";
}

}  // namespace

Explained<Report> volume_top(const Place& place, const VerbLine& line) {
  if (line.has("clear"))
    return explain("volume top: the counters cannot be cleared. To see the current rates, run `voldctl top`.");
  RankingRequest request{std::ranges::find(kRankings, line.keywords[0], &Ranking::word)};
  if (request.ranking == std::end(kRankings)) return line.misused();
  for (const std::string& count : line.all("N")) {
    const auto [end, error] = std::from_chars(count.data(), count.data() + count.size(), request.clients_max);
    if (error != std::errc() || *end != '\0') return line.misused();
  }
  auto volume = CountedVolume::read(place, line["NAME"], line[kBrickTerm]);
  if (!volume) return explain("volume top: " + volume.error());
  Json::array_t rows;
  for (const CountedVolume::Brick& brick : volume->bricks) rows.push_back(ranked_brick(brick, request));
  rank_by(request.ranking->bricks_by, rows);
  Report& report = volume->report;
  for (const Json& row : rows) report.text += ranked_brick_text(row, *request.ranking);
  report.json.update({{"kind", line.keywords[0]}, {"bricks", std::move(rows)}});
  return report;
}

}  // namespace voldfs::ctl
