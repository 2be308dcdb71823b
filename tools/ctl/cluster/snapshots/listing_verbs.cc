#include <fmt/format.h>

#include <algorithm>

#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/snapshots/catalog.h"
#include "tools/ctl/cluster/snapshots/snapshot_verbs.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

Table::Cell snapshot_state(const Json& snapshot) {
  return snapshot.value("broken", false) ? Table::Cell("broken", Colour::kBad) : Table::Cell("ok", Colour::kGood);
}

const char* snapshot_kind(const Json& snapshot) { return snapshot.value("scheduled", false) ? "scheduled" : "manual"; }

Report with_snapshot_text(Report report, std::string text) {
  const Json& snapshots = report.json.at("snapshots");
  if (!snapshots.empty()) report.text = std::move(text);
  else if (report.exit_code == kExitDone) report.text = kNoSnapshotsText;
  Arguments broken;
  for (const Json& each : snapshots) {
    if (each.value("broken", false)) broken.push_back(each.value("volume", "") + "@" + each.value("name", ""));
  }
  if (!broken.empty())
    add_note(report,
             "These snapshots are broken and cannot be read, so you should delete them: " + listed(broken) + ".");
  return report;
}

// Adds what one brick keeps to the report's JSON. A replica set counts once.
void add_brick_usage(Report& report, const std::string& volume, const Json& brick, const status::Brick& live) {
  const std::string name = host_and_path(serving_instance(brick, live));
  const status::Snapshots& kept = *live.snapshots;
  report.json["bricks"].push_back({{"volume", volume},
                                   {"brick", name},
                                   {"online", live.online},
                                   {"pid", *live.pid},
                                   {"bytes", kept.bytes},
                                   {"inodes", kept.inodes},
                                   {"deleting", kept.deleting},
                                   {"free_bytes", *live.free_bytes},
                                   {"total_bytes", *live.total_bytes},
                                   {"error", kept.error}});
  if (!live.online)
    add_gap(report, "Brick " + name + " is offline, so the space that snapshots use on it is not included.");
  if (!kept.error.empty()) add_note(report, name + ": " + kept.error);
  for (Json& snapshot : report.json.at("snapshots")) {
    const auto part = std::ranges::find(kept.list, snapshot.at("number").get<uint64_t>(), &status::Snapshot::number);
    if (snapshot.at("volume") != volume || part == kept.list.end()) continue;
    snapshot["bytes"] = snapshot.at("bytes").get<uint64_t>() + part->bytes;
    snapshot["inodes"] = snapshot.at("inodes").get<uint64_t>() + part->inodes;
  }
}

std::string kept_by_bricks_text(const Json& bricks) {
  Table table({"Brick", "Volume", "Kept", "Inodes", "Disk free", "Being deleted"});
  for (const Json& brick : bricks) {
    const auto known = [&](const std::string& text) { return brick.value("online", false) ? text : "-"; };
    table.add({brick.value("brick", ""), brick.value("volume", ""), known(bytes_text(brick.at("bytes"))),
               known(brick.at("inodes").dump()), known(bytes_text(brick.at("free_bytes"))),
               known(brick.at("deleting").dump())});
  }
  return "\n" + table.text() +
         "\n\"Kept\" estimates the space, per replica, of the old data saved between a snapshot and the next one.\n"
         "Deleting a snapshot frees only the data that no older snapshot needs.\n";
}

}  // namespace

Explained<Report> show_snapshot_list(const Place& place, const VerbLine& line) {
  const auto catalog = SnapshotCatalog::of_volume(place, volume_in(line));
  if (!catalog) return explain(catalog.error());
  Report report = catalog->report();
  Table table({"Snapshot", "Volume", "Created (UTC)", "Kind", "State"});
  for (const Json& each : report.json.at("snapshots")) {
    table.add({each.value("name", ""), each.value("volume", ""), time_text(each.at("created")), snapshot_kind(each),
               snapshot_state(each)});
  }
  return with_snapshot_text(std::move(report), table.text());
}

Explained<Report> show_snapshot_info(const Place& place, const VerbLine& line) {
  const auto catalog = SnapshotCatalog::of_line(place, line);
  if (!catalog) return explain(catalog.error());
  Report report = catalog->report();
  std::string text;
  for (const Json& each : report.json.at("snapshots")) {
    if (!text.empty()) text += '\n';
    text += fmt::format(
        "Snapshot: {0}\nVolume: {1}\nID: {2}\nCreated: {3} UTC\nKind: {4}\nState: {5}\n"
        "Mount as: HOST:/snaps/{0}/{1}\n",
        each.value("name", ""), each.value("volume", ""), each.value("id", ""), time_text(each.at("created")),
        snapshot_kind(each), snapshot_state(each).text);
  }
  return with_snapshot_text(std::move(report), std::move(text));
}

Explained<Report> show_snapshot_status(const Place& place, const VerbLine& line) {
  const auto catalog = SnapshotCatalog::of_line(place, line);
  if (!catalog) return explain(catalog.error());
  Report report = catalog->report();
  report.json["bricks"] = Json::array();
  for (Json& each : report.json.at("snapshots")) each["bytes"] = each["inodes"] = 0;
  for (const VolumeSnapshots& each : catalog->volumes) {
    auto reading = read_cluster(place, true, each.name());
    const auto volumes = reading ? take_one_volume(*reading, each.name()) : explain(reading.error());
    if (!volumes) return explain(volumes.error());
    const Json& map = volumes->at(each.name()).at("map");
    if (!allows_snapshots(map)) continue;
    for (const Json& brick : map.at("bricks")) {
      if (!is_gone(brick)) add_brick_usage(report, each.name(), brick, reading->live(brick));
    }
  }
  Table table({"Snapshot", "Volume", "Kept", "Inodes", "State"});
  for (const Json& each : report.json.at("snapshots")) {
    table.add({each.value("name", ""), each.value("volume", ""), bytes_text(each.at("bytes")), each.at("inodes").dump(),
               snapshot_state(each)});
  }
  report = with_snapshot_text(std::move(report), table.text());
  if (!report.json.at("bricks").empty()) report.text += kept_by_bricks_text(report.json.at("bricks"));
  return report;
}

}  // namespace voldfs::ctl
