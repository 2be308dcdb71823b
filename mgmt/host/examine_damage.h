#pragma once

#include <string>

#include "brick/base/status/status.h"
#include "mgmt/host/set_status.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// What a brick or a replica reports of damage. `live`: its entry from ask_bricks().
struct DamageReport {
  std::string what{};  // a sentence without its subject; empty: nothing
  std::string mend{};
  bool is_repaired = false;

  static DamageReport of(const status::Brick& live, const std::string& volume);
};

// The findings of doctor. Pure.
Json examine_damage(const ClusterState& state, const status::Bricks& bricks);

}  // namespace voldfs::mgmt
