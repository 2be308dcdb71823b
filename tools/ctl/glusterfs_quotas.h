#pragma once

#include "tools/ctl/glusterfs_brick.h"

namespace voldfs::ctl {

// The commands that set GlusterFS's limits again once the brick is adopted, and the limits that voldfs cannot have.
// Empty if there are none.
std::string restoring_commands(const std::string& brick, std::vector<GlusterfsQuota> quotas);

}  // namespace voldfs::ctl
