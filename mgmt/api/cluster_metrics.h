#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "brick/base/status/status.h"
#include "mgmt/state/cluster_state.h"

// Pure functions that return Prometheus' text format.
namespace voldfs::mgmt {

// The voldfs_cluster_ series: the health of all peers, bricks and tasks, labelled by their names.
// `status` is from StatusHandler::cluster_status(). A peer or brick that it lacks counts as down.
std::string cluster_metrics(const ClusterState& state, const status::Cluster& status);
// The progress of the volumes' tasks on this node's bricks.
std::string task_metrics(const ClusterState& state, const status::Bricks& bricks);

// A counter for the server of each webhook. `failures` is by URL. The label has the host and port alone, because the
// rest of a URL often holds a secret.
std::string webhook_metrics(const ClusterState& state, const std::map<std::string, uint64_t>& failures);

}  // namespace voldfs::mgmt
