#pragma once

#include "dht/names/namespace.h"
#include "dht/node/trace.h"

// Finding objects without a path, for file handles.
namespace voldfs::dht {

// The object's node, with the names of all directories above it. It may be one that has gone since: the first request
// about it tells. ESTALE: it is a directory that has gone.
Result<NodePtr> retrace(const Namespace& ns, const Trace& trace, const Caller& caller);

// Where the directory is now, also if another mount has moved it. ESTALE: it has been removed, or is the root.
Result<NodePtr> current_parent(const Namespace& ns, const NodePtr& dir, const Caller& caller);

}  // namespace voldfs::dht
