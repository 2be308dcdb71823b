#pragma once

#include "dht/node/node.h"

// The kernel counts a validity from when it gets the reply. That is later than the node has noted if the mount is
// stopped in between, and the validity may have been taken for run out by then (Node::end_if_run_out()). So each worker
// looks at the clock once more when its reply leaves. Workers' threads only.
namespace voldfs::fuse {

class KernelCaches;

// The reply in hand lets the kernel keep the node's attributes for so long. `caches` outlives the worker.
void note_in_reply(KernelCaches& caches, const dht::NodePtr& node, double seconds);
// Call right before or behind the system call that hands the reply over, without a Grants::Delivery.
void see_to_late_reply();

}  // namespace voldfs::fuse
