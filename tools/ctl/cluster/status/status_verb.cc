#include "tools/ctl/cluster/status/status_verb.h"

#include <fmt/format.h>

#include <array>
#include <future>

#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/status/examination.h"
#include "tools/ctl/cluster/tasks/task_text.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

constexpr size_t kConcernsShownMax = 8;

std::string node_table(const std::vector<NodeSummary>& nodes) {
  Table table({"Node", "Management", "Bricks up"});
  for (const NodeSummary& node : nodes) {
    table.add({node.name,
               {to_string(node.state), node.state == NodeState::kUp ? Colour::kGood : Colour::kBad},
               fmt::format("{} of {}", node.bricks_up, node.bricks)});
  }
  return table.text();
}

std::string volume_table(const std::vector<VolumeSummary>& volumes) {
  constexpr std::array kColours{Colour::kNone, Colour::kGood, Colour::kWarning, Colour::kBad};
  const auto space = [](const status::Nullable<uint64_t>& bytes) {
    return bytes.has_value() ? bytes_text(*bytes) : "-";
  };
  Table table({"Volume", "Health", "Type", "Bricks up", "Size", "Free", "Clients"});
  for (const VolumeSummary& volume : volumes) {
    table.add({volume.name,
               {to_string(volume.health), kColours.at(static_cast<size_t>(volume.health))},
               volume.type,
               fmt::format("{} of {}", volume.bricks_up, volume.bricks),
               space(volume.total_bytes),
               space(volume.free_bytes),
               std::to_string(volume.clients)});
  }
  return volumes.empty() ? "There are no volumes yet. To create one, see voldctl volume create --help\n" : table.text();
}

// Empty if no volume has any.
std::string snapshot_health_table(const std::vector<VolumeSummary>& volumes) {
  if (std::ranges::none_of(volumes, [](const VolumeSummary& each) { return each.snapshots.has_value(); })) return "";
  Table table({"Volume", "Snapshots", "Newest", "Space", "Inodes", "Schedule"});
  for (const VolumeSummary& volume : volumes) {
    if (!volume.snapshots.has_value()) continue;
    const mgmt::SnapshotHealth& health = *volume.snapshots;
    const std::string count = std::to_string(health.count);
    table.add(
        {volume.name,
         health.broken == 0 ? count : Table::Cell(fmt::format("{}, {} broken", count, health.broken), Colour::kBad),
         health.age_s.has_value() ? duration_text(*health.age_s) + " ago" : "-", bytes_text(health.bytes),
         std::to_string(health.inodes),
         health.missed ? Table::Cell(health.schedule + ", missed", Colour::kWarning) : health.schedule});
  }
  return table.text() + "\n";
}

// Returns an empty string if no volume is a mirror or has one.
std::string mirror_health_table(const std::vector<VolumeSummary>& volumes) {
  if (std::ranges::none_of(volumes, [](const VolumeSummary& each) { return each.mirroring.has_value(); })) return "";
  Table table({"Volume", "Mirror", "State", "Lag", "Left"});
  const auto add = [&](const auto& row, const std::string& peer, const std::string& state, uint64_t bytes_left) {
    const bool has_lag = row.lag_s.has_value() && state != to_string(status::MirrorState::kPromoted);
    table.add({row.name, mgmt::printable(peer), row.late ? Table::Cell("late", Colour::kBad) : state,
               has_lag ? duration_text(*row.lag_s) : "-", bytes_left == 0 ? "-" : bytes_text(bytes_left)});
  };
  for (const VolumeSummary& volume : volumes) {
    for (const mgmt::MirrorStatus& each : volume.mirroring->mirrors)
      add(each, "from " + each.volume, each.state.word, each.round->bytes_left);
    for (const mgmt::FollowerStatus& each : volume.mirroring->followers)
      add(each, "to " + each.key_name, "following", each.bytes_left);
  }
  return table.text() + "\n";
}

std::string attention_text(const std::vector<Concern>& concerns) {
  std::string text = "Needs attention:\n";
  for (size_t i = 0; i < std::min(concerns.size(), kConcernsShownMax); ++i) text += concern_text(concerns[i]);
  if (concerns.size() > kConcernsShownMax)
    text +=
        fmt::format("  and {} more. To list all problems, run voldctl doctor\n", concerns.size() - kConcernsShownMax);
  return text;
}

}  // namespace

std::string cluster_status_text(const ClusterSummary& cluster) {
  std::string text = node_table(cluster.nodes) + "\n" + volume_table(cluster.volumes) + "\n";
  text += snapshot_health_table(cluster.volumes) + mirror_health_table(cluster.volumes);
  if (!cluster.work.empty()) {
    text += "Running:\n";
    for (const RunningWork& work : cluster.work) {
      text += fmt::format("  {}: {}{}: {}\n", work.volume, work.kind, work.brick.empty() ? "" : " on " + work.brick,
                          work.progress);
    }
    text += "\n";
  }
  return text + (cluster.ok ? coloured("All is well.", Colour::kGood) + "\n" : attention_text(cluster.attention));
}

Explained<Report> show_cluster_status(const Place& place) {
  auto examined = std::async(std::launch::async, examination, std::cref(place));
  const auto reading = read_status_patiently(place);
  if (!reading) return explain(reading.error());
  std::vector<Concern> findings;
  if (const auto answer = examined.get()) answer->at("findings").get_to(findings);
  else
    findings.push_back({"error", "state", "The health checks could not be run. " + answer.error(), "voldctl doctor"});

  const ClusterSummary cluster = summarize(*reading, findings);
  Report report = report_of(*reading, cluster_status_text(cluster), status::written(cluster));
  const auto suffers = [](const VolumeSummary& volume) {
    return volume.health >= Health::kDegraded || volume.mirroring->is_late();
  };
  const bool users_suffer = std::ranges::any_of(cluster.volumes, suffers) ||
                            std::ranges::count(cluster.attention, "mounts", &Concern::area) != 0;
  if (reading->complete() ? !cluster.ok : users_suffer) report.exit_code = kExitFailed;
  return report;
}

}  // namespace voldfs::ctl
