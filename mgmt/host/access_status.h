#pragma once

#include <functional>
#include <set>
#include <string>

#include "brick/base/status/status.h"
#include "mgmt/state/cluster_state.h"

// Compares what a volume's options and secrets ask for with what its bricks report. Any thread.
namespace voldfs::mgmt {

// Whether the brick runs a release without access rules, encryption, secret rotation and storage.owner-*.
bool is_older_brick(const status::Brick& live);
// Fails if a brick of the volume is an older one. `lack` continues the words "an older voldbrick, which".
Explained<void> check_no_older_brick(const Volume& volume, const status::Bricks& bricks, const std::string& lack);

std::set<std::string> hosts_of_mounts(const status::Bricks& bricks,
                                      const std::function<bool(const status::Client&)>& is_wanted);
// The hosts of the mounts that run a release without TLS.
std::set<std::string> older_mounts(const status::Bricks& bricks);
// The hosts of the mounts that have not shown the current secret.
std::set<std::string> mounts_with_previous_secret(const status::Bricks& bricks);

struct AccessReport {
  Json findings = Json::array();  // as from examine_node()
  Json advice = Json::array();    // [{what, mend}]; these are no faults
};

// The doctor's view of all started volumes.
AccessReport examine_access(const ClusterState& state, const status::Bricks& bricks);
// The same with the findings of examine_sets(). It asks the bricks, which takes up to two seconds.
AccessReport examine_volumes(const ClusterState& state);

}  // namespace voldfs::mgmt
