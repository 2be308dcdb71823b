#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "mgmt/control/events.h"
#include "mgmt/host/set_status.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// The events between two reports of one replica, as type and data. Only the primary's tell of the set. Pure.
std::vector<std::pair<std::string, Json>> set_events(const dht::BrickEntry& brick, const status::Replica& before,
                                                     const status::Replica& now);

// Asks this node's replicas about their sets. Where one is the primary, it reports the set's changes as events, and
// drops from the map the leaving replicas that the set has released. It also reports the damage of plain bricks. One
// thread.
class ReplicaWatch {
 public:
  ReplicaWatch(Node& node, Events& events) : node_(node), events_(events) {}

  void look(const ClusterState& state);

 private:
  void look_at_plain_bricks(const ClusterState& state);
  bool drop_released(const ClusterState& state, const Volume& volume, const dht::BrickEntry& brick,
                     const status::Brick& report);

  Node& node_;
  Events& events_;
  std::map<Id, status::Replica> last_;                 // by replica: its last report with a view
  std::map<Id, std::vector<std::string>> unreadable_;  // by plain brick: the paths that were reported
  int64_t plain_look_ms_ = 0;
};

}  // namespace voldfs::mgmt
