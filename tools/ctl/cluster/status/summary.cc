#include "tools/ctl/cluster/status/summary.h"

#include <fmt/format.h>

#include <array>
#include <ctime>
#include <map>
#include <set>

#include "brick/base/config/snapshot_list.h"
#include "brick/base/text/json_input.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/replicas/heal_report.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

// The fullest copy limits a set. Bricks that share a file system count once.
void add_up_space(const Json& map, const status::Bricks& bricks, VolumeSummary& summary) {
  uint64_t total_bytes = 0, free_bytes = 0;
  std::set<std::string> counted;
  for (const Json& brick : map.at("bricks")) {
    if (is_gone(brick)) continue;
    const status::Brick* fullest = nullptr;
    bool is_counted = false;
    std::set<std::string> disks;
    for (const Json& copy : instances_of(brick)) {
      const status::Brick& live = live_in(bricks, copy);
      if (copy.value("witness", false) || !live.total_bytes.has_value()) continue;
      if (fullest == nullptr || *live.free_bytes < *fullest->free_bytes) fullest = &live;
      if (!live.file_system->device.starts_with('/')) continue;  // "tmpfs" names no single file system
      const auto disk = fmt::format("{}:{} {}", copy.value("node", ""), live.file_system->device, *live.total_bytes);
      is_counted |= counted.contains(disk);
      disks.insert(disk);
    }
    if (fullest == nullptr) return;
    if (is_counted) continue;
    counted.merge(disks);
    total_bytes += *fullest->total_bytes;
    free_bytes += *fullest->free_bytes;
  }
  summary.total_bytes = total_bytes;
  summary.free_bytes = free_bytes;
}

void add_volume_summary(const std::string& name, const Json& volume, const status::Bricks& bricks,
                        ClusterSummary& cluster) {
  VolumeSummary summary{name, type_text(volume.at("map")), health_of(volume, bricks)};
  std::set<std::string> clients;
  std::vector<std::string> silent;
  for (const Json& instance : instances_in(volume.at("map"))) {
    const status::Brick& live = live_in(bricks, instance);
    ++summary.bricks;
    if (!live.online) silent.push_back(host_and_path(instance));
    for (const status::Client& client : *live.clients) {
      if (!client.internal) clients.insert(client.client);
    }
  }
  summary.bricks_up = summary.bricks - silent.size();
  summary.clients = clients.size();
  add_up_space(volume.at("map"), bricks, summary);
  summary.snapshots.held = snapshot_health_of(volume, bricks);
  summary.mirroring.held = mirror_health_of(volume, bricks);
  cluster.volumes.push_back(summary);
  if (summary.health < Health::kDegraded) return;
  cluster.attention.push_back(
      {summary.health == Health::kDown || !silent.empty() ? "error" : "warning", "bricks",
       fmt::format("Volume {} is {}.{}", name, to_string(summary.health),
                   silent.empty() ? "" : " These bricks are offline or do not respond: " + listed(silent) + "."),
       "voldctl volume status " + name});
}

}  // namespace

Health health_of(const Json& volume, const status::Bricks& bricks) {
  if (!volume.value("started", false)) return Health::kStopped;
  Health health = Health::kHealthy;
  for (const Json& brick : volume.at("map").at("bricks")) {
    if (is_gone(brick)) continue;
    const status::Brick& serving = live_in(bricks, brick);
    if (!serving.online || *serving.disk == DiskHealth::kFailed) return Health::kDown;
    if (serving.has_faulty_disk()) health = Health::kDegraded;
  }
  for (const HealSet& set : heal_report(volume.at("map"), bricks)) {
    if (set.state != Health::kHealthy) health = Health::kDegraded;
  }
  return health;
}

std::optional<dht::VolumeMap> map_with_snapshots(const Json& volume) {
  if (!volume.at("map").value("options", Json::object()).contains(kSnapshotsOption)) return std::nullopt;
  auto map = dht::VolumeMap::parse(volume.at("map").dump());
  if (!map) throw BadField(map.error());
  return std::move(*map);
}

std::optional<mgmt::SnapshotHealth> snapshot_health_of(const Json& volume, const status::Bricks& bricks) {
  const auto map = map_with_snapshots(volume);
  return map ? mgmt::SnapshotHealth::of(*map, bricks, std::time(nullptr)) : std::nullopt;
}

std::optional<mgmt::MirrorHealth> mirror_health_of(const Json& volume, const status::Bricks& bricks) {
  const auto map = map_with_snapshots(volume);
  return map ? mgmt::MirrorHealth::of(*map, bricks, std::time(nullptr)) : std::nullopt;
}

std::vector<NodeSummary> summarize_nodes(const Reading& reading) {
  std::vector<NodeSummary> nodes;
  if (reading.from_maps) {  // they name only the nodes that hold bricks
    for (const std::string& name : reading.status->missing) nodes.push_back({name});
  }
  for (const Json& peer : reading.state.value("peers", Json::array())) {
    const std::string id = peer.at("id");
    nodes.push_back(
        {peer.at("name"), peer.at("address"), peer.value("witness", false) ? "witness" : peer.value("role", "")});
    if (reading.status->peers.contains(id))
      nodes.back().state = reading.status->is_connected(id) ? NodeState::kUp : NodeState::kDown;
  }
  for (const Json& volume : reading.state.at("volumes")) {
    if (!volume.value("started", false)) continue;
    for (const Json& instance : instances_in(volume.at("map"))) {
      const auto node = std::ranges::find(nodes, instance.value("node", ""), &NodeSummary::name);
      if (node == nodes.end()) continue;
      ++node->bricks;
      if (reading.live(instance).online) ++node->bricks_up;
    }
  }
  return nodes;
}

ClusterSummary summarize(const Reading& reading, const std::vector<Concern>& findings) {
  ClusterSummary cluster;
  cluster.nodes = summarize_nodes(reading);
  std::ranges::sort(cluster.nodes, {}, &NodeSummary::name);
  const Json& volumes = reading.state.at("volumes");
  for (const auto& [name, volume] : volumes.items()) {
    add_volume_summary(name, volume, reading.status->bricks, cluster);
    if (!volume.value("started", false)) continue;
    if (auto task = running_task(name, volume, reading.status->bricks)) cluster.work.push_back(std::move(*task));
    for (RunningWork& job : running_jobs(name, volume, reading.status->bricks)) cluster.work.push_back(std::move(job));
  }
  cluster.attention.insert(cluster.attention.end(), findings.begin(), findings.end());
  if (cluster.attention.empty() && !reading.complete())
    cluster.attention.push_back({"warning", "peers", reading.note(), "voldctl doctor"});
  std::stable_partition(cluster.attention.begin(), cluster.attention.end(),
                        [](const Concern& each) { return each.severity == "error"; });
  cluster.ok = cluster.attention.empty();
  return cluster;
}

}  // namespace voldfs::ctl
