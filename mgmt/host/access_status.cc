#include "mgmt/host/access_status.h"

#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <future>

#include "mgmt/host/brick_questions.h"
#include "mgmt/host/delays.h"
#include "mgmt/host/examine.h"
#include "mgmt/host/examine_damage.h"
#include "mgmt/host/examine_quotas.h"
#include "mgmt/host/examine_sets.h"
#include "mgmt/host/examine_task_outcome.h"
#include "mgmt/host/mirror_health.h"
#include "mgmt/host/mount_troubles.h"
#include "mgmt/host/older_programs.h"
#include "mgmt/host/snapshot_health.h"
#include "mgmt/state/options.h"

namespace voldfs::mgmt {

namespace {

constexpr uint32_t kAskAccessMs = 2000;
constexpr const char* kUpdateBrick = "Update voldfs on its server, and restart the brick.";

// A brick that is down or older, or a mount that has not come back after a restart, may hide a clear connection.
bool all_know_tls(const status::Bricks& bricks) {
  return std::ranges::all_of(bricks, [](const auto& each) {
    return each.second.encryption.has_value() && std::ranges::all_of(*each.second.clients, &status::Client::knows_tls);
  });
}

void examine_rules(const dht::VolumeMap& map, const dht::BrickEntry& brick, const status::Brick& live, Json& findings) {
  const std::vector<std::string> rules = access_rules(map.options);
  if (rules.empty()) return;
  const std::string subject = fmt::format("Brick {} of volume {}", name_of(brick), map.name);
  if (is_older_brick(live)) {
    findings.push_back(finding(
        "error", "versions",
        fmt::format("{} runs an older voldbrick, which ignores {}.", subject, fmt::join(rules, ", ")), kUpdateBrick));
  } else if (live.map_version.held.value_or(map.version) != map.version) {
    findings.push_back(finding(
        "warning", "maps",
        fmt::format("{} has a different version of the volume configuration than this server, and may not enforce {}.",
                    subject, fmt::join(rules, ", ")),
        "The brick gets its configuration from voldmgmt on " + brick.node +
            ". Start voldmgmt there if it is not running."));
  }
}

void examine_keys(const dht::VolumeMap& map, const dht::BrickEntry& brick, const status::Brick& live, Json& findings) {
  if (!live.online || *live.keys_digest == (map.keys.was_ever_used() ? map.keys.digest() : "")) return;
  findings.push_back(finding(
      "warning", "maps",
      fmt::format(
          "Brick {} of volume {} has other keys than this server. It may admit a revoked key, or refuse a new one.",
          name_of(brick), map.name),
      "Start voldmgmt on " + brick.node +
          " if it is not running. If you have just restored a backup, restore it again while all servers run."));
}

void examine_volume_access(const dht::VolumeMap& map, const status::Bricks& all_bricks, AccessReport& report) {
  status::Bricks bricks;
  for (const BrickInstance& brick : instances_of(map)) {
    const status::Brick& live = bricks[brick.id.uuid()] = all_bricks.of(brick.id);
    examine_rules(map, brick, live, report.findings);
    examine_keys(map, brick, live, report.findings);
  }
  if (const auto hosts = mounts_with_previous_secret(bricks); !hosts.empty()) {
    report.findings.push_back(
        finding("warning", "bricks",
                fmt::format("Mounts of volume {} still use the previous secret. They are on {}.", map.name,
                            fmt::join(hosts, ", ")),
                fmt::format("Before the previous secret expires, save the output of `voldctl volume secret {0}` as "
                            "/etc/voldfs/secrets/{0} on these clients.{1}",
                            map.name,
                            older_mounts(bricks).empty()
                                ? ""
                                : " A client that runs an older release must keep the previous secret until then.")));
  }
  if (kEncryptionOption.in(map.options) == EncryptionChoice::kOn && all_know_tls(bricks)) {
    report.advice.push_back(
        {{"what", "Volume " + map.name + " does not require encryption, although all its clients support it."},
         {"mend", fmt::format("To require it: voldctl volume set {} {} required", map.name, kEncryptionOption.key)}});
  }
}

}  // namespace

bool is_older_brick(const status::Brick& live) { return live.online && !live.encryption.has_value(); }

Explained<void> check_no_older_brick(const Volume& volume, const status::Bricks& bricks, const std::string& lack) {
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (is_older_brick(bricks.of(brick.id)))
      return explain(fmt::format("Nothing was changed: brick {} runs an older voldbrick, which {}. {}", name_of(brick),
                                 lack, kUpdateBrick));
  }
  return {};
}

std::set<std::string> hosts_of_mounts(const status::Bricks& bricks,
                                      const std::function<bool(const status::Client&)>& is_wanted) {
  std::set<std::string> hosts;
  for (const auto& [id, live] : bricks) {
    for (const status::Client& client : *live.clients) {
      if (client.internal || !is_wanted(client)) continue;
      const std::string &address = client.address, &listen = *live.listen;
      hosts.insert(address.empty() ? listen.substr(0, listen.rfind(':')) : address);  // the unix socket has none
    }
  }
  return hosts;
}

std::set<std::string> older_mounts(const status::Bricks& bricks) {
  return hosts_of_mounts(bricks,
                         [](const status::Client& client) { return !client.transport->empty() && !client.knows_tls; });
}

std::set<std::string> mounts_with_previous_secret(const status::Bricks& bricks) {
  return hosts_of_mounts(bricks, [](const status::Client& client) { return client.previous_secret; });
}

AccessReport examine_volumes(const ClusterState& state) {
  auto surveys = std::async(survey_quotas, std::cref(state), kAskAccessMs);
  const status::Bricks bricks = ask_bricks(contacts_of(state, "all"), kAskAccessMs);
  AccessReport report = examine_access(state, bricks);
  for (Json& each : examine_damage(state, bricks)) report.findings.push_back(std::move(each));
  for (Json& each : examine_delays(state, bricks)) report.findings.push_back(std::move(each));
  for (Json& each : examine_sets(state, bricks)) report.findings.push_back(std::move(each));
  for (Json& each : examine_releases(state, bricks)) report.findings.push_back(std::move(each));
  for (const auto& [name, volume] : state.volumes) {
    for (Json& each : examine_task_outcome(volume->map, volume->task_notes, bricks))
      report.findings.push_back(std::move(each));
    for (Json& each : examine_snapshots(volume->map, bricks, std::time(nullptr)))
      report.findings.push_back(std::move(each));
    for (Json& each : examine_mirrors(volume->map, bricks, std::time(nullptr)))
      report.findings.push_back(std::move(each));
  }
  for (const auto& [name, survey] : surveys.get())
    for (Json& each : examine_quotas(state.volume(name)->map, survey, bricks))
      report.findings.push_back(std::move(each));
  for (Json& each : examine_mount_reports(state, bricks)) report.findings.push_back(std::move(each));
  return report;
}

AccessReport examine_access(const ClusterState& state, const status::Bricks& bricks) {
  AccessReport report;
  for (const auto& [name, volume] : state.volumes) {
    if (volume->map.started) examine_volume_access(volume->map, bricks, report);
  }
  return report;
}

}  // namespace voldfs::mgmt
