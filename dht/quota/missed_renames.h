#pragma once

#include <stop_token>

#include "dht/names/namespace.h"

namespace voldfs::dht {

// A brick that was away during the rename of a directory keeps its copy below the former parent, where it would count
// for the wrong quota. This compares the parent of each copy with home's, and moves those that differ. It does what it
// can, and returns the last error.
Result<void> mend_missed_renames(const Namespace& ns, SubvolumeId ordinal, const std::stop_token& stop);

}  // namespace voldfs::dht
