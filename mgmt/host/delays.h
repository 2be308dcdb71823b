#pragma once

#include <set>
#include <string>
#include <vector>

#include "mgmt/host/set_status.h"
#include "mgmt/state/brick_instance.h"

// Names the part at fault when clients wait although every process runs. Pure.
namespace voldfs::mgmt {

// A plain brick or a replica that clients wait for, or that was dropped so that they need not.
struct Delay {
  Id instance;
  std::string what, mend;  // `what` is a sentence without its subject
  bool holds_up_clients = false;
};
std::vector<Delay> delays_in(const dht::BrickEntry& brick, const status::Bricks& bricks);

// The hosts of the mounts that reach other replicas of a serving set, but not its primary.
std::set<std::string> hosts_without_primary(const SetStatus& set);

// The findings of doctor for both.
Json examine_delays(const ClusterState& state, const status::Bricks& bricks);

}  // namespace voldfs::mgmt
