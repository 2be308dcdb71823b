#pragma once

#include "dht/names/namespace.h"

namespace voldfs::dht {

// Narrows the volume's statfs to the quota that the node is in. It stays as it is if no brick of the node's directory
// answers, because df(1) must not wait.
wire::StatfsReply within_quota(const Namespace& ns, const NodePtr& node, wire::StatfsReply whole, const Caller& caller);

}  // namespace voldfs::dht
