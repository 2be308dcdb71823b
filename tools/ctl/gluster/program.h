#pragma once

#include "tools/ctl/gluster/context.h"

// voldctl under the name `gluster`: the command line of GlusterFS 10.3. See voldfs-gluster(8).
namespace voldfs::ctl::gluster {

// The whole program. Without a command among `arguments` it reads commands from standard input. Returns the exit code.
int run_program(const Arguments& arguments, const Place& place, const VerbRunner& runner);

}  // namespace voldfs::ctl::gluster
