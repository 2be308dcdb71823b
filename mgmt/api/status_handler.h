#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "brick/base/status/status.h"
#include "mgmt/api/api_request.h"
#include "mgmt/control/reconciler.h"
#include "mgmt/member/node.h"
#include "mgmt/util/single_flight.h"

namespace voldfs::mgmt {

// Asks peers and bricks for their live status. A status takes one second at most.
// Any thread. The lock in statuses_ is a leaf lock.
class StatusHandler {
 public:
  // Selects one volume by its name. No value selects all volumes, and an empty name selects none.
  using VolumeFilter = std::optional<std::string>;

  StatusHandler(const Node& node, const Reconciler& reconciler) : node_(node), reconciler_(reconciler) {}

  HttpReply get_status(const ApiRequest& request);
  HttpReply get_clients(const ApiRequest& request) const;
  HttpReply get_counters(const ApiRequest& request) const;
  HttpReply get_task(const ApiRequest& request) const;
  HttpReply get_local_bricks(const ApiRequest& request) const;

  // Returns the status of this node's bricks, by id. It also reports what is known of a brick that does not answer.
  status::Bricks local_bricks(const VolumeFilter& only) const;
  status::Cluster cluster_status(const VolumeFilter& only) const;

 private:
  struct PeerStatus {
    bool connected = false;
    status::Bricks bricks;
  };

  PeerStatus peer_status(const ClusterState& state, const Peer& peer, const VolumeFilter& only) const;

  const Node& node_;
  const Reconciler& reconciler_;
  // Concurrent requests share one cluster_status(), if they have seen the same state.
  SingleFlight<std::pair<std::shared_ptr<const ClusterState>, VolumeFilter>, std::string> statuses_;
};

}  // namespace voldfs::mgmt
