#pragma once

#include <span>

#include "dht/files/open_file.h"
#include "dht/route/rpc.h"

namespace voldfs::dht {

// Tells a brick the names of those files that are open for writing, in one request, as far as they fit. Call it after
// they have been reclaimed there, which goes by their handles. The brick records the names for snapshots, so that a
// diff need not search for them. EHOSTDOWN is the only error.
Result<void> tell_open_names(Rpc& rpc, SubvolumeId brick, std::span<const OpenFilePtr> files);

}  // namespace voldfs::dht
