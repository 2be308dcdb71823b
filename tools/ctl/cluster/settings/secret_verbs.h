#pragma once

#include "tools/ctl/cluster/client/volume_change.h"

namespace voldfs::ctl {

// voldctl volume rotate-secret.
Explained<Report> rotate_secret(const Place& place, const VerbLine& line);

}  // namespace voldfs::ctl
