#include "mgmt/host/snapshot_health.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "brick/base/config/snapshot_schedule.h"
#include "mgmt/host/examine.h"
#include "mgmt/host/mirror_health.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {
namespace {

constexpr int64_t kIncompleteForS = 120;  // a younger attempt probably still syncs
// Snapshots fill a disk of which less is free than the first share, if they hold the second or more than is free.
constexpr uint64_t kFillingFreePercent = 25, kFillingKeptPercent = 5;

// Of the bricks that serve, the root's home first.
std::vector<const status::Snapshots*> snapshot_reports(const dht::VolumeMap& map, const status::Bricks& bricks) {
  std::vector<const status::Snapshots*> reports;
  for (const dht::BrickEntry& brick : map.bricks) {
    const auto& report = serving_entry(brick, bricks).snapshots;
    if (report.has_value()) reports.insert(brick.ordinal == map.root_home ? reports.begin() : reports.end(), &*report);
  }
  return reports;
}

// The first report's list. Another brick may have lost something, and not have passed that on yet.
std::vector<status::Snapshot> listed_snapshots(const std::vector<const status::Snapshots*>& reports) {
  uint64_t broken_through = 0;
  for (const status::Snapshots* report : reports) {
    for (const status::Snapshot& each : report->list)
      if (each.broken) broken_through = std::max(broken_through, each.number);
  }
  std::vector<status::Snapshot> list = reports.front()->list;
  for (status::Snapshot& each : list) each.broken = each.number <= broken_through;
  return list;
}

Json missed_schedule_finding(const dht::VolumeMap& map, const SnapshotHealth& health) {
  const dht::BrickEntry& home = *map.brick(map.root_home);
  return finding(
      "warning", "bricks",
      fmt::format("Volume {} has missed a scheduled snapshot (schedule: {}).", map.name, health.schedule),
      health.count >= kSnapshotsMax
          ? fmt::format("The volume has {} snapshots, which is the limit. Delete one: voldctl snapshot delete NAME",
                        health.count)
          : fmt::format(
                "A snapshot requires every brick to be online and to have free space. Look for the cause in the log of "
                "{} {}, or take a snapshot manually to see the error: voldctl snapshot create NAME {}",
                home.replicas.empty() ? "brick" : "the primary in the set of", name_of(home), map.name));
}

// `list` begins with the broken ones.
Json broken_snapshots_finding(const dht::VolumeMap& map, const std::vector<status::Snapshot>& list, uint64_t broken) {
  const std::string newest = printable(list.at(broken - 1).name);
  return finding("error", "bricks",
                 fmt::format("Snapshot {} of volume {} is broken{}.", newest, map.name,
                             broken == 1 ? "" : fmt::format(", and so is every older snapshot ({} more)", broken - 1)),
                 "A disk was full, damaged or lost. Check the brick logs. Take a new snapshot, and delete each broken "
                 "one: voldctl snapshot delete " +
                     map.name + "@" + newest);
}

void examine_snapshot_room(const dht::VolumeMap& map, const BrickInstance& copy, const status::Brick& live,
                           const status::Snapshots& report, Json& findings) {
  const auto examine = [&](const char* what, uint64_t kept, uint64_t free, uint64_t total) {
    if (kept == 0 || free * 100 >= total * kFillingFreePercent) return;
    if (kept < free && kept * 100 < total * kFillingKeptPercent) return;
    findings.push_back(
        finding("warning", "bricks",
                fmt::format("Snapshots of volume {} use {} % of the {} of brick {}, and only {} % is free.", map.name,
                            std::min(kept, total) * 100 / total, what, name_of(copy), free * 100 / total),
                "When the disk is full, even overwrites and rm fail. Enlarge it, or delete the oldest snapshots. To "
                "show the space that each snapshot uses: voldctl snapshot status"));
  };
  examine("space", report.bytes, *live.free_bytes, *live.total_bytes);
  examine("inodes", report.inodes, *live.free_inodes, *live.total_inodes);
}

}  // namespace

std::optional<SnapshotHealth> SnapshotHealth::of(const dht::VolumeMap& map, const status::Bricks& bricks,
                                                 int64_t now_s) {
  const auto reports = snapshot_reports(map, bricks);
  if (!map.started || reports.empty()) return std::nullopt;
  SnapshotHealth health;
  int64_t scheduled_at = 0, scheduled_since = now_s;
  for (const status::Snapshot& each : listed_snapshots(reports)) {
    ++health.count;
    if (each.broken) ++health.broken;
    else health.age_s = std::max<int64_t>(now_s - each.created, 0);
    if (each.scheduled) scheduled_at = each.created;
  }
  for (const status::Snapshots* report : reports) {
    health.bytes += report->bytes;
    health.inodes += report->inodes;
    if (report->scheduled_since != 0) scheduled_since = std::min(scheduled_since, report->scheduled_since);
  }
  const auto schedule = SnapshotSchedule::of(map.options);
  health.schedule = schedule ? schedule->to_string() : printable(map.options.at(kSnapshotKeepOption));
  // The schedule of a mirror takes no snapshots until the promotion.
  const status::Mirroring& mirroring = *reports.front()->mirroring;
  scheduled_since = std::max(scheduled_since, mirroring.mirror->state_since);
  health.missed =
      !schedule || (!is_read_only_mirror(mirroring) && schedule->is_missed(scheduled_at, scheduled_since, now_s));
  return health;
}

Json examine_snapshots(const dht::VolumeMap& map, const status::Bricks& bricks, int64_t now_s) {
  Json findings = Json::array();
  const auto health = SnapshotHealth::of(map, bricks, now_s);
  if (!health) return findings;
  const auto reports = snapshot_reports(map, bricks);
  if (health->broken != 0) findings.push_back(broken_snapshots_finding(map, listed_snapshots(reports), health->broken));
  if (health->missed) findings.push_back(missed_schedule_finding(map, *health));

  int64_t incomplete_s = 0;
  for (const dht::BrickEntry& brick : map.bricks) {
    const status::Snapshots& report = *serving_entry(brick, bricks).snapshots;
    if (report.incomplete != 0) incomplete_s = std::max(incomplete_s, now_s - report.incomplete_since);
    if (!report.error.empty()) {
      findings.push_back(finding("error", "bricks",
                                 fmt::format("Brick {} of volume {} has a problem with its snapshots: {}.",
                                             name_of(brick), map.name, printable(report.error)),
                                 "The space of deleted snapshots may not be freed until this is fixed. Check the "
                                 "brick's log and the kernel log (dmesg)."));
    }
    for (const BrickInstance& copy : instances_of(brick))
      if (!copy.is_witness) examine_snapshot_room(map, copy, bricks.of(copy.id), report, findings);
  }
  if (incomplete_s >= kIncompleteForS) {
    findings.push_back(
        finding("warning", "bricks",
                fmt::format("A snapshot of volume {} was started {} minutes ago, and is still incomplete.", map.name,
                            incomplete_s / 60),
                "It uses disk space until it is aborted, which happens after 10 minutes if every brick is online. "
                "Taking another snapshot also aborts it: voldctl snapshot create NAME " +
                    map.name));
  }
  return findings;
}

}  // namespace voldfs::mgmt
