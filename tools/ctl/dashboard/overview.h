#pragma once

#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

// The nodes, volumes, bricks, clients and tasks of a reading with status: the type Overview of page/types.d.ts.
// Fields are picked by name, so that no secret of the state reaches the browser. Throws if the reading is malformed.
Json overview_of(const Reading& reading);

}  // namespace voldfs::ctl
