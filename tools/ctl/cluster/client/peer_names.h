#pragma once

#include <string>

#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

// The peer that `host` means, in reading.state: by its name, address or id, else by any name that this machine resolves
// to its address; this node also as localhost. Null: none. Blocking.
const Json* peer_of(const Place& place, const Reading& reading, const std::string& host);

// Whether HOST[:PORT] has loopback addresses alone, as Debian gives a machine's own name: its daemon does not listen
// there. Blocking.
bool is_this_machine(const std::string& host);

}  // namespace voldfs::ctl
