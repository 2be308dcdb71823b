#pragma once

#include "dht/names/namespace.h"

namespace voldfs::dht {

// Looks up the subdirectories of which bricks have copies and whose name's authority is unclean, so that those which it
// has lost are there again. Call it before the directory is listed or removed. Sends nothing if no brick is unclean.
// Bricks that are down are left out.
Result<void> restore_subdirectories(const Namespace& ns, const NodePtr& dir, const Caller& caller);

}  // namespace voldfs::dht
