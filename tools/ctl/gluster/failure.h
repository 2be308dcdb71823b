#pragma once

#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/gluster/answer.h"

namespace voldfs::ctl::gluster {

// The answer of a command that has failed, such as "volume start". GlusterFS has another form for almost each command.
// `reason` is voldfs's sentence. Those that scripts look for are put into GlusterFS's words.
Answer failure(const std::string& command, const Arguments& arguments, const std::string& reason);

}  // namespace voldfs::ctl::gluster
