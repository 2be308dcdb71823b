#pragma once

#include "brick/wire/types.h"

namespace voldfs::dht {

// Names a directory by its id alone, whatever its epoch and however old the brick's copy. For requests where no name's
// place depends on the answer.
inline wire::DirRef by_id(const Id& id) { return {id, 0, wire::kAnyEpoch, 0}; }

}  // namespace voldfs::dht
