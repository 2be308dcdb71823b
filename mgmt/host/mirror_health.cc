#include "mgmt/host/mirror_health.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>

#include "brick/base/config/snapshot_schedule.h"
#include "mgmt/host/examine.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {
namespace {

constexpr int64_t kMirrorPeriodDefaultS = 86'400, kMirrorPeriodMaxS = 7 * kMirrorPeriodDefaultS;
constexpr int64_t kLateAfterPeriods = 3, kLateAfterMinS = 30;
// A follower that has been silent for this long has missed a report.
constexpr int64_t kFollowerSilentS = 2 * status::kFollowerReportS;

// The next two functions accept any value, because it may come from the other site.
int64_t allowed_lag_s(int64_t period_s) {
  const int64_t bounded_s = period_s <= 0 ? kMirrorPeriodDefaultS : std::min(period_s, kMirrorPeriodMaxS);
  return std::max(kLateAfterPeriods * bounded_s, kLateAfterMinS);
}

int64_t seconds_since(int64_t time_s, int64_t now_s) { return now_s - std::clamp<int64_t>(time_s, 0, now_s); }

// The root's home has the newest report. Another brick's may be older, which can only overstate the lag.
const status::Snapshots& mirroring_report(const dht::VolumeMap& map, const status::Bricks& bricks) {
  const auto& of_home = serving_entry(*map.brick(map.root_home), bricks).snapshots;
  if (of_home.has_value()) return *of_home;
  for (const dht::BrickEntry& brick : map.bricks) {
    const status::Snapshots& report = *serving_entry(brick, bricks).snapshots;
    if (report.mirroring.has_value()) return report;
  }
  return *of_home;
}

FollowerStatus status_of_follower(const dht::VolumeMap& map, const status::Snapshots& report,
                                  const status::Follower& follower, int64_t now_s) {
  FollowerStatus result{follower, map.name};
  const auto base = std::ranges::find(report.list, follower.base, &status::Snapshot::number);
  if (base != report.list.end()) result.snapshot = base->name;
  const SnapshotSchedule schedule = SnapshotSchedule::of(map.options).value_or(SnapshotSchedule());
  const int64_t allowed_s = allowed_lag_s(schedule.is_off() ? 0 : schedule.rules.front().period_s);
  if (follower.base_taken != 0) result.lag_s = seconds_since(follower.base_taken, now_s);
  // The source is not told when an error began. During a first copy it can only tell how long it has heard nothing.
  result.late = result.lag_s.has_value()
                    ? *result.lag_s > allowed_s
                    : seconds_since(follower.reported, now_s) > std::max(allowed_s, kFollowerSilentS);
  return result;
}

std::string lateness_text(const status::Nullable<int64_t>& lag_s) {
  if (!lag_s.has_value()) return "is late: its first copy makes no progress.";
  const auto [unit_s, unit] = *lag_s < 120    ? std::pair(1, "seconds")
                              : *lag_s < 7200 ? std::pair(60, "minutes")
                                              : std::pair(3600, "hours");
  return fmt::format("is late: its newest snapshot is {} {} old.", *lag_s / unit_s, unit);
}

std::string running_round_text(uint64_t bytes_left) {
  return fmt::format("A round is still running, with about {} MiB left.", bytes_left >> 20U);
}

Json idle_source_finding(const std::string& lateness, const std::string& source) {
  return finding("error", "bricks", lateness + " The source has taken no newer snapshot.",
                 fmt::format("At the source, run `voldctl status` to see why, or set a schedule: voldctl snapshot "
                             "config {} keep 24x1h,30x1d",
                             source));
}

Json late_mirror_finding(const MirrorStatus& mirror) {
  const std::string lateness = fmt::format("Mirror {} {}", mirror.name, lateness_text(mirror.lag_s));
  if (!mirror.error.empty())
    return finding("error", "bricks", lateness + " " + printable(mirror.error),
                   "The mirror continues by itself when the cause is fixed.");
  if (!mirror.round.has_value()) return idle_source_finding(lateness, printable(mirror.volume));
  return finding("error", "bricks", lateness + " " + running_round_text(mirror.round->bytes_left),
                 mirror.bwlimit == 0
                     ? "Wait for it. If that happens often, take snapshots less often at the source, or use a faster "
                       "link. To show the progress: voldctl mirror status " +
                           mirror.name
                     : fmt::format("Its bwlimit is {} KiB per second. To remove the limit: voldctl mirror config {} "
                                   "bwlimit off",
                                   mirror.bwlimit >> 10U, mirror.name));
}

void examine_own_mirror(const MirrorStatus& mirror, Json& findings) {
  if (mirror.state == status::MirrorState::kPromoted) return;
  const auto warn = [&](const std::string& what, const std::string& mend) {
    findings.push_back(finding("warning", "bricks", "Mirror " + mirror.name + " " + what, mend));
  };
  if (mirror.late) findings.push_back(late_mirror_finding(mirror));
  else if (mirror.state == status::MirrorState::kStopped)
    warn("is stopped, and does not follow its source.", "voldctl mirror start " + mirror.name);
  else if (!mirror.error.empty())
    warn("makes no progress. " + printable(mirror.error), "The mirror continues by itself when the cause is fixed.");
  if (mirror.needs_repair || (mirror.verification->finished == 0 && mirror.verification->differences != 0))
    warn("has files that differ from those of its source.",
         "The next round repairs them, but not the mirror's existing snapshots. To list the files: voldctl mirror "
         "status " +
             mirror.name);
}

bool has_snapshot_to_mirror(const status::Snapshots& report, const FollowerStatus& follower) {
  return std::ranges::any_of(report.list, [&](const status::Snapshot& each) {
    return each.number > follower.base && !each.broken && !each.name.starts_with(kUndoSnapshotName);
  });
}

void examine_follower(const FollowerStatus& follower, const status::Snapshots& report, int64_t now_s, Json& findings) {
  const std::string subject = fmt::format("Mirror {} of volume {} ", printable(follower.key_name), follower.name);
  const std::string error = "It reports: " + printable(follower.error);
  const std::string look = "Run this at the mirror's site: voldctl mirror status";
  if (!follower.late) {
    if (!follower.error.empty())
      findings.push_back(finding("warning", "bricks", subject + "makes no progress. " + error, look));
    return;
  }
  const std::string lateness = subject + lateness_text(follower.lag_s);
  const bool is_silent = seconds_since(follower.reported, now_s) > kFollowerSilentS;
  if (!is_silent && !follower.error.empty()) {
    findings.push_back(finding("error", "bricks", lateness + " " + error, look));
  } else if (!is_silent && follower.goal != 0) {
    findings.push_back(finding("error", "bricks", lateness + " " + running_round_text(follower.bytes_left), look));
  } else if (!is_silent && !has_snapshot_to_mirror(report, follower)) {
    findings.push_back(idle_source_finding(lateness, follower.name));
  } else {
    findings.push_back(finding(
        "error", "bricks",
        fmt::format("{} The mirror has not reported since {:%F %T} UTC.", lateness,
                    fmt::gmtime(now_s - seconds_since(follower.reported, now_s))),
        fmt::format("It may be stopped, promoted or cut off. Run `voldctl mirror status` at its site. If the mirror "
                    "is gone, revoke its key: voldctl volume key {} revoke {}",
                    follower.name, printable(follower.key_name))));
  }
}

}  // namespace

MirrorStatus MirrorStatus::of(const std::string& volume, const status::Mirror& mirror, int64_t now_s) {
  MirrorStatus result{mirror, volume};
  result.sealed_key = {};
  // A source whose clock is ahead must not be able to hide the lag.
  if (!mirror.snapshot.empty()) result.lag_s = seconds_since(std::min(mirror.snapshot_taken, mirror.synced), now_s);
  const int64_t failing_s = mirror.error.empty() ? 0 : seconds_since(mirror.error_since, now_s);
  result.late = mirror.state == status::MirrorState::kStarted &&
                result.lag_s.held.value_or(failing_s) > allowed_lag_s(mirror.period_s);
  return result;
}

std::optional<MirrorHealth> MirrorHealth::of(const dht::VolumeMap& map, const status::Bricks& bricks, int64_t now_s) {
  if (!map.started) return std::nullopt;
  const status::Snapshots& report = mirroring_report(map, bricks);
  MirrorHealth health;
  if (report.mirroring->mirror.has_value())
    health.mirrors.push_back(MirrorStatus::of(map.name, *report.mirroring->mirror, now_s));
  for (const status::Follower& follower : report.mirroring->followers) {
    const NamedKey* key = map.keys.find(follower.key);
    if (key == nullptr || seconds_since(follower.reported, now_s) > status::kMirrorSpareS) continue;
    health.followers.push_back(status_of_follower(map, report, follower, now_s));
    health.followers.back().key_name = key->name;
  }
  if (health.mirrors.empty() && health.followers.empty()) return std::nullopt;
  return health;
}

bool MirrorHealth::is_late() const {
  return std::ranges::any_of(mirrors, &MirrorStatus::late) || std::ranges::any_of(followers, &FollowerStatus::late);
}

Json examine_mirrors(const dht::VolumeMap& map, const status::Bricks& bricks, int64_t now_s) {
  Json findings = Json::array();
  const auto health = MirrorHealth::of(map, bricks, now_s);
  if (!health) return findings;
  for (const MirrorStatus& mirror : health->mirrors) examine_own_mirror(mirror, findings);
  for (const FollowerStatus& follower : health->followers)
    examine_follower(follower, mirroring_report(map, bricks), now_s, findings);
  return findings;
}

}  // namespace voldfs::mgmt
