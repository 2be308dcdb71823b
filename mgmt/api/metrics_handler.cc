#include "mgmt/api/metrics_handler.h"

#include <future>

#include "mgmt/api/cluster_metrics.h"
#include "mgmt/api/replies.h"
#include "mgmt/api/task_metrics.h"
#include "mgmt/host/distinct_series.h"
#include "mgmt/host/metrics.h"

namespace voldfs::mgmt {

namespace {

constexpr int kMetricsTimeoutMs = 500;

// The entries of `bricks` whose brick is on `node`.
Json bricks_held_by(const ClusterState& state, const Id& node, const Json& bricks) {
  Json held = Json::object();
  for (const auto& [name, volume] : state.volumes) {
    for (const auto& [brick, owner] : volume->owners) {
      if (owner == node) held[brick.uuid()] = bricks.value(brick.uuid(), Json::object());
    }
  }
  return held;
}

}  // namespace

HttpReply MetricsHandler::get_metrics(const ApiRequest& request) const {
  const std::string scope = request.query("scope").value_or("cluster");
  if (scope != "cluster" && scope != "node") return error_reply(400, "The parameter \"scope\" is cluster or node.");
  auto of_processes = std::async(std::launch::async, local_metrics, kMetricsTimeoutMs);
  const auto state = node_.state();
  std::string text;
  if (scope == "node") {
    text = node_metrics(*state, status_.local_bricks(std::nullopt));
  } else {
    const Json status = status_.cluster_status(std::nullopt);
    text = node_metrics(*state, bricks_held_by(*state, node_.identity().node, status.at("bricks"))) +
           cluster_metrics(*state, status);
  }
  std::vector<std::string> texts = of_processes.get();
  texts.insert(texts.begin(), std::move(text));
  return {200, merge_expositions(with_distinct_series(std::move(texts))), "text/plain; version=0.0.4"};
}

std::string MetricsHandler::node_metrics(const ClusterState& state, const Json& bricks) const {
  const ConsensusStatus log = node_.log().status();
  size_t online = 0;
  for (const auto& [id, brick] : bricks.items()) online += brick.value("online", false);
  size_t faulty = 0;
  for (const auto& [id, brick] : bricks.items()) faulty += brick.value("disk", "ok") != "ok";
  std::string text;
  const auto gauge = [&](const char* name, const char* help, auto value) {
    text += std::string("# HELP ") + name + " " + help + "\n# TYPE " + name + " gauge\n" + name + " " +
            std::to_string(value) + "\n";
  };
  gauge("voldfs_mgmt_quorum", "Whether a majority of the cluster is in contact.", log.leader != 0);
  gauge("voldfs_mgmt_leading", "Whether this node leads the cluster.", log.leading);
  gauge("voldfs_mgmt_log_last_index", "Last entry of the log.", log.last_index);
  gauge("voldfs_mgmt_log_applied_index", "Last entry applied to the state.", log.applied);
  gauge("voldfs_mgmt_snapshots", "Snapshots of the state that this daemon has made.", log.snapshots);
  gauge("voldfs_mgmt_snapshot_seconds", "How long the last of them took, from the state to the disk.",
        static_cast<double>(log.snapshot_us) / 1e6);
  gauge("voldfs_mgmt_state_version", "Version of the cluster state.", state.version);
  gauge("voldfs_mgmt_peers", "Peers in the cluster.", state.peers.size());
  gauge("voldfs_mgmt_volumes", "Volumes in the cluster.", state.volumes.size());
  gauge("voldfs_mgmt_bricks", "Bricks of this node.", bricks.size());
  gauge("voldfs_mgmt_bricks_online", "Bricks of this node that are being served.", online);
  gauge("voldfs_mgmt_bricks_disk_faulty", "Bricks of this node whose disk is read-only or has failed.", faulty);
  return text + task_metrics(state, bricks) + webhook_metrics(state, events_.webhook_failures());
}

}  // namespace voldfs::mgmt
