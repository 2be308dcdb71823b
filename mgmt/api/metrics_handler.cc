#include "mgmt/api/metrics_handler.h"

#include "mgmt/api/task_metrics.h"
#include "mgmt/host/distinct_series.h"
#include "mgmt/host/metrics.h"

namespace voldfs::mgmt {

namespace {

constexpr int kMetricsTimeoutMs = 500;

}  // namespace

HttpReply MetricsHandler::get_metrics(const ApiRequest&) const {
  const auto state = node_.state();
  const ConsensusStatus log = node_.log().status();
  const Json bricks = status_.local_bricks(std::nullopt);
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
  gauge("voldfs_mgmt_state_version", "Version of the cluster state.", state->version);
  gauge("voldfs_mgmt_peers", "Peers in the cluster.", state->peers.size());
  gauge("voldfs_mgmt_volumes", "Volumes in the cluster.", state->volumes.size());
  gauge("voldfs_mgmt_bricks", "Bricks of this node.", bricks.size());
  gauge("voldfs_mgmt_bricks_online", "Bricks of this node that are being served.", online);
  gauge("voldfs_mgmt_bricks_disk_faulty", "Bricks of this node whose disk is read-only or has failed.", faulty);
  text += task_metrics(*state, bricks);
  std::vector<std::string> texts = local_metrics(kMetricsTimeoutMs);
  texts.insert(texts.begin(), text);
  return {200, merge_expositions(with_distinct_series(std::move(texts))), "text/plain; version=0.0.4"};
}

}  // namespace voldfs::mgmt
