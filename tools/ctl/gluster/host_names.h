#pragma once

#include "tools/ctl/gluster/context.h"

namespace voldfs::ctl::gluster {

// Renames the peers that hold no brick in `cluster` to the `hosts` that they were just called by. A peer that keeps
// another name gets a note.
//
// GlusterFS shows a host as it was typed, and configuration tools compare that text with their own. A node of voldfs
// has one name, at first its host name. Once it holds a brick, scripts and metrics depend on that name.
void adopt_host_names(Context& context, const Reading& cluster, const Arguments& hosts);

}  // namespace voldfs::ctl::gluster
