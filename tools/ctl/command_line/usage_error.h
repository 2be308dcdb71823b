#pragma once

#include "tools/ctl/command_line/verb_path.h"

namespace voldfs::ctl {

// What is wrong with the command line that `app` has refused, and how it would be right.
std::string usage_error_text(const CLI::ParseError& error, const VerbPath& line, const CLI::App& app);

}  // namespace voldfs::ctl
