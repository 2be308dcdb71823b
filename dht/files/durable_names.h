#pragma once

#include "dht/names/namespace.h"

namespace voldfs::dht {

// Call after an fsync of a file or directory. Makes durable what leads to it from other bricks, so that its path
// survives a power failure, as on a local file system with a journal: the stub at its name's authority, and the records
// and names of the directories above it at their homes. What was done with the object itself on its own brick comes
// with the object's fsync. A brick is asked once for each name and for each change of a directory's record: usually
// none is. `synced`: the brick of that fsync; 0: it was down.
Result<void> make_name_durable(const Namespace& ns, const NodePtr& node, uint16_t synced, const Caller& caller);

}  // namespace voldfs::dht
