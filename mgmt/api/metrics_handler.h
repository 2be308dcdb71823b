#pragma once

#include "mgmt/api/api_request.h"
#include "mgmt/api/status_handler.h"
#include "mgmt/control/events.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Serves the metrics of this daemon and its view of the cluster, merged with those of the bricks and mounts on its
// host. A scrape waits no longer than a status does. Any thread; it has no state of its own.
class MetricsHandler {
 public:
  MetricsHandler(const Node& node, const StatusHandler& status, const Events& events)
      : node_(node), status_(status), events_(events) {}

  HttpReply get_metrics(const ApiRequest& request) const;

 private:
  // `bricks` is the status of this node's bricks, by id.
  std::string node_metrics(const ClusterState& state, const status::Bricks& bricks) const;

  const Node& node_;
  const StatusHandler& status_;
  const Events& events_;
};

}  // namespace voldfs::mgmt
