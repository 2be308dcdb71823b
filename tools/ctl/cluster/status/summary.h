#pragma once

#include <string>
#include <vector>

#include "mgmt/host/mirror_health.h"
#include "mgmt/host/snapshot_health.h"
#include "tools/ctl/cluster/replicas/heal_report.h"
#include "tools/ctl/cluster/status/examination.h"
#include "tools/ctl/cluster/status/running_work.h"

// The cluster at a glance: what `voldctl status` shows. voldctl(8) describes the fields. Asks nobody.
namespace voldfs::ctl {

VOLDFS_ENUM(NodeState, kUnknown, kUp, kDown);

struct NodeSummary {
  std::string name{}, address{}, role{};
  NodeState state = NodeState::kUnknown;  // of its voldmgmt
  uint64_t bricks = 0, bricks_up = 0;
  VOLDFS_FIELDS(name, address, role, state, bricks, bricks_up);
};

struct VolumeSummary {
  std::string name, type;
  Health health = Health::kStopped;
  uint64_t bricks = 0, bricks_up = 0, clients = 0;
  status::Nullable<uint64_t> total_bytes{}, free_bytes{};  // none unless a copy of every brick answers
  status::Optional<mgmt::SnapshotHealth> snapshots{};
  status::Optional<mgmt::MirrorHealth> mirroring{};
  VOLDFS_FIELDS(name, type, health, bricks, bricks_up, clients, total_bytes, free_bytes, snapshots, mirroring);
};

struct ClusterSummary {
  bool ok = false;
  std::vector<NodeSummary> nodes;
  std::vector<VolumeSummary> volumes;
  std::vector<RunningWork> work;
  std::vector<Concern> attention;  // errors first
  VOLDFS_FIELDS(ok, nodes, volumes, work, attention);
};

// `volume` is from Reading::state. Each reading must have a status.
Health health_of(const Json& volume, const status::Bricks& bricks);
std::optional<mgmt::SnapshotHealth> snapshot_health_of(const Json& volume, const status::Bricks& bricks);
std::optional<mgmt::MirrorHealth> mirror_health_of(const Json& volume, const status::Bricks& bricks);
// Returns nothing if snapshots are not enabled on the volume. Throws if the map is damaged.
std::optional<dht::VolumeMap> map_with_snapshots(const Json& volume);
std::vector<NodeSummary> summarize_nodes(const Reading& reading);
ClusterSummary summarize(const Reading& reading, const std::vector<Concern>& findings);

}  // namespace voldfs::ctl
