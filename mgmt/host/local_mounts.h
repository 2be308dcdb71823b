#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "mgmt/state/cluster_state.h"

// Finds the mounts of this host that are in trouble and cannot report it to a brick.
namespace voldfs::mgmt {

struct BrokenMount {
  enum class State : uint8_t {
    kDead,        // Its process has ended, and every call gives ENOTCONN.
    kSilent,      // Its process does not answer.
    kUnreported,  // Calls hang or fail, and it reaches no brick that takes reports.
  };
  std::string directory;
  State state = State::kDead;
};

// `expositions` are what local_metrics() has returned. A mount that is among them is not touched, so that it can be
// unmounted or expire at any time. It takes at most two seconds to probe the others.
std::vector<BrokenMount> broken_mounts(const std::vector<std::string>& expositions);

// Returns the findings of doctor for this host's broken mounts.
Json examine_local_mounts();

// Returns the series voldfs_mgmt_mount_broken, in Prometheus' text format.
std::string broken_mount_metrics(const std::vector<std::string>& expositions);

}  // namespace voldfs::mgmt
