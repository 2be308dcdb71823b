#pragma once

#include <optional>
#include <string>

#include "tools/ctl/cluster/volume_change.h"

namespace voldfs::ctl {

// voldctl volume rotate-secret NAME [force|status|finish]. `period` is the text of --period.
Explained<Report> rotate_secret(const Place& place, const std::string& name, const Arguments& words,
                                const std::optional<std::string>& period);

}  // namespace voldfs::ctl
