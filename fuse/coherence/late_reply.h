#pragma once

#include "dht/node/node.h"

// The kernel counts a validity from when it gets the reply. That is later than the node has noted if the mount is
// stopped in between, and the validity may have been taken for run out by then (KernelInode::end_if_run_out()). So each
// worker looks at the clock once more when its reply leaves (reply_hook.h). Workers' threads only.
namespace voldfs::fuse {

class KernelAttributes;

// The reply in hand lets the kernel keep the node's attributes for so long. `attributes` outlives the worker.
void note_in_reply(KernelAttributes& attributes, const dht::NodePtr& node, double seconds);
}  // namespace voldfs::fuse
