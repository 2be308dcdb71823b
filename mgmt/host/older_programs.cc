#include "mgmt/host/older_programs.h"

#include <fmt/format.h>

#include <algorithm>

#include "brick/base/release.h"
#include "mgmt/host/access_status.h"
#include "mgmt/host/examine.h"

namespace voldfs::mgmt {

namespace {

bool brick_is_outdated(const status::Brick& live) {
  return live.online && parse_release(*live.version) < own_release();
}

bool mount_is_outdated(const status::Client& client) {
  return client.version.has_value() && parse_release(*client.version) < own_release();
}

}  // namespace

bool has_older_programs(const status::Bricks& bricks) {
  return std::ranges::any_of(bricks, brick_is_outdated, &status::Bricks::value_type::second) ||
         !hosts_of_mounts(bricks, mount_is_outdated).empty();
}

Json examine_releases(const ClusterState& state, const status::Bricks& bricks) {
  Json findings = Json::array();
  const std::string own = release_text(own_release());
  std::map<std::string, std::vector<std::string>> outdated;  // bricks, by their node
  for (const auto& [name, volume] : state.volumes) {
    status::Bricks of_volume;
    for (const BrickInstance& brick : instances_of(volume->map)) {
      of_volume[brick.id.uuid()] = bricks.of(brick.id);
      if (brick_is_outdated(bricks.of(brick.id))) outdated[brick.node].push_back(name_of(brick));
    }
    if (const auto hosts = hosts_of_mounts(of_volume, mount_is_outdated); !hosts.empty())
      findings.push_back(finding("warning", "versions",
                                 fmt::format("Mounts of volume {} run an older release than {}. They are on {}.", name,
                                             own, fmt::join(hosts, ", ")),
                                 "Update voldfs on these clients. Then unmount the volume, and mount it again."));
  }
  for (const auto& [node, names] : outdated) {
    findings.push_back(finding(
        "warning", "versions",
        fmt::format("These bricks run an older release than {}: {}.", own, fmt::join(names, ", ")),
        fmt::format("Log in to {0}, and update voldfs if necessary. When `voldctl volume ok-to-stop {0}` succeeds, or "
                    "lists only bricks without replicas, run this on that server: systemctl restart 'voldbrick@*'. "
                    "Update one server at a time. Older mounts are reported only after the bricks have been restarted.",
                    node)));
  }
  return findings;
}

}  // namespace voldfs::mgmt
