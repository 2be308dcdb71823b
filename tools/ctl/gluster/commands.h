#pragma once

#include "tools/ctl/gluster/answer.h"
#include "tools/ctl/gluster/context.h"

namespace voldfs::ctl::gluster {

inline constexpr const char* kGeneralUsage =
    "\n Usage: gluster [options] <help> <peer> <pool> <volume>\n"
    " Options:\n"
    " --help  Shows the help information\n"
    " --version  Shows the version\n"
    " --print-logdir  Shows the log directory\n\n";

// Runs one command, such as {"v", "info"}. No word is an option.
Answer run_command(Context& context, Arguments words);

}  // namespace voldfs::ctl::gluster
