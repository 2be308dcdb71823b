#pragma once

#include "mgmt/api/api_request.h"
#include "mgmt/api/status_handler.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Serves the metrics of this daemon, merged with those of the bricks and mounts on its host.
// Any thread; it has no state of its own.
class MetricsHandler {
 public:
  MetricsHandler(const Node& node, const StatusHandler& status) : node_(node), status_(status) {}

  HttpReply get_metrics(const ApiRequest& request) const;

 private:
  const Node& node_;
  const StatusHandler& status_;
};

}  // namespace voldfs::mgmt
