#pragma once

#include <memory>

#include "tools/ctl/command.h"

namespace voldfs::ctl {

// Adds `voldctl dashboard`.
void add_dashboard_command(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place);

}  // namespace voldfs::ctl
