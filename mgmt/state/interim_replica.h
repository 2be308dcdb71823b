#pragma once

#include <optional>

#include "mgmt/state/cluster_state.h"

// An interim replica is listed between the two entries of a reset-brick, and is never made (docs/design/management.md,
// "Keeping a port"). To the state machine it is a replica like any other. Its id has eight random bytes, a mark, and
// the port that its successor is to get.
namespace voldfs::mgmt {

Id interim_id(Id random, uint16_t kept_port);
// Nothing for the id of any other replica.
std::optional<uint16_t> port_kept_by(const Id& replica);
// One that an older voldmgmt was brought to make is an ordinary replica.
bool is_interim(const Volume& volume, const Id& replica);

}  // namespace voldfs::mgmt
