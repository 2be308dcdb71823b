#include "mgmt/host/mount_troubles.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <string>
#include <tuple>

#include "mgmt/host/examine.h"
#include "mgmt/host/task_status.h"
#include "mgmt/state/brick_instance.h"

namespace voldfs::mgmt {
namespace {

constexpr size_t kMountsNamedMax = 5;  // of one volume, so that their cause is not lost among them

Json mount_finding(const std::string& volume, const status::MountReport& mount) {
  std::vector<std::string> symptoms;
  if (mount.stuck_ms > 0)
    symptoms.push_back(fmt::format("has a system call that has been hanging for {} s", mount.stuck_ms / 1000));
  if (mount.failures > 0) {
    symptoms.push_back(fmt::format("has recently returned an error for {} system call{} ({}: {})", mount.failures,
                                   mount.failures == 1 ? "" : "s", mount.operation, mount.error));
  }
  const std::string host = mount.address.empty() || mount.address == mount.host
                               ? mount.host
                               : fmt::format("{} ({})", mount.host, mount.address);
  return finding(
      "error", "mounts",
      printable(fmt::format("The mount of volume {} at {} on {} {}.", volume, mount.directory, host,
                            fmt::join(symptoms, ", and "))),
      "If no other finding explains this, read the mount's log in /var/log/voldfs on that client, and check its "
      "network connection to the bricks. This finding clears automatically when the calls succeed again.");
}

}  // namespace

std::vector<status::MountReport> troubled_mounts(const dht::VolumeMap& map, const status::Bricks& bricks) {
  // A mount that has turned to another brick is listed by both for a few seconds.
  std::map<std::tuple<std::string, std::string, std::string>, status::MountReport> distinct;
  for (const BrickInstance& brick : instances_of(map)) {
    for (const status::MountReport& report : *bricks.of(brick.id).troubled_mounts) {
      if (report.stuck_ms > 0 || report.failures > 0) distinct[{report.host, report.directory, report.client}] = report;
    }
  }
  std::vector<status::MountReport> reports;
  reports.reserve(distinct.size());
  for (auto& [key, report] : distinct) reports.push_back(std::move(report));
  return reports;
}

Json examine_mount_reports(const ClusterState& state, const status::Bricks& bricks) {
  Json findings = Json::array();
  for (const auto& [name, volume] : state.volumes) {
    const std::vector<status::MountReport> mounts = troubled_mounts(volume->map, bricks);
    const size_t named = mounts.size() <= kMountsNamedMax ? mounts.size() : kMountsNamedMax - 1;
    for (size_t i = 0; i < named; ++i) findings.push_back(mount_finding(name, mounts[i]));
    if (named == mounts.size()) continue;
    findings.push_back(finding(
        "error", "mounts",
        fmt::format("System calls hang or fail on {} more mounts of volume {}.", mounts.size() - named, name),
        fmt::format("To list them, see troubled_mounts in the output of: voldctl --json volume status {}", name)));
  }
  return findings;
}

}  // namespace voldfs::mgmt
