#include "mgmt/api/metrics_handler.h"

#include <future>

#include "brick/base/status/operation_metrics.h"
#include "mgmt/api/cluster_metrics.h"
#include "mgmt/api/quota_metrics.h"
#include "mgmt/api/replies.h"
#include "mgmt/host/local_mounts.h"
#include "mgmt/host/metrics.h"

namespace voldfs::mgmt {

namespace {

constexpr int kMetricsTimeoutMs = 500;

// The entries of `bricks` whose brick is on `node`.
status::Bricks bricks_held_by(const ClusterState& state, const Id& node, const status::Bricks& bricks) {
  status::Bricks held;
  for (const auto& [name, volume] : state.volumes) {
    for (const auto& [brick, owner] : volume->owners) {
      if (owner == node) held[brick.uuid()] = bricks.of(brick);
    }
  }
  return held;
}

}  // namespace

HttpReply MetricsHandler::get_metrics(const ApiRequest& request) const {
  const std::string scope = request.query("scope").value_or("cluster");
  if (scope != "cluster" && scope != "node") return error_reply(400, "The parameter \"scope\" is cluster or node.");
  auto of_processes = std::async(std::launch::async, [] {
    std::vector<std::string> texts = local_metrics(kMetricsTimeoutMs);
    texts.push_back(broken_mount_metrics(texts));
    return texts;
  });
  const auto state = node_.state();
  std::string text;
  if (scope == "node") {
    text = node_metrics(*state, status_.local_bricks(std::nullopt));
  } else {
    auto of_quotas = std::async(quota_metrics, std::cref(*state));
    const status::Cluster status = status_.cluster_status(std::nullopt);
    text = node_metrics(*state, bricks_held_by(*state, node_.identity().node, status.bricks)) +
           cluster_metrics(*state, status) + of_quotas.get();
  }
  std::vector<std::string> texts = of_processes.get();
  texts.insert(texts.begin(), std::move(text));
  return {200, merge_expositions(texts), "text/plain; version=0.0.4"};
}

std::string MetricsHandler::node_metrics(const ClusterState& state, const status::Bricks& bricks) const {
  const ConsensusStatus log = node_.log().status();
  size_t online = 0;
  for (const auto& [id, brick] : bricks) online += brick.online;
  size_t faulty = 0;
  for (const auto& [id, brick] : bricks) faulty += brick.has_faulty_disk();
  Exposition text("voldfs_mgmt_", "");
  text.add("quorum", "Whether a majority of the cluster is in contact.", log.leader != 0);
  text.add("leading", "Whether this node leads the cluster.", log.leading);
  text.add("log_last_index", "Last entry of the log.", log.last_index);
  text.add("log_applied_index", "Last entry applied to the state.", log.applied);
  text.add("snapshots", "Snapshots of the state that this daemon has made.", log.snapshots);
  text.add("snapshot_seconds", "How long the last of them took, from the state to the disk.",
           static_cast<double>(log.snapshot_us) / 1e6);
  text.add("state_version", "Version of the cluster state.", state.version);
  text.add("peers", "Peers in the cluster.", state.peers.size());
  text.add("volumes", "Volumes in the cluster.", state.volumes.size());
  text.add("bricks", "Bricks of this node.", bricks.size());
  text.add("bricks_online", "Bricks of this node that are being served.", online);
  text.add("bricks_disk_faulty", "Bricks of this node whose disk is read-only or has failed.", faulty);
  return text.take() + task_metrics(state, bricks) + webhook_metrics(state, events_.webhook_failures());
}

}  // namespace voldfs::mgmt
