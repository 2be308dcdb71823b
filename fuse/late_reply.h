#pragma once

// The kernel counts a validity from when it gets the reply. That is long after a node has noted its end if the mount is
// stopped in between, and KernelCaches::drop_all() may have taken it for run out by then. So each worker looks at the
// clock once more when its reply leaves. Workers' threads only.
namespace voldfs::fuse {

class KernelCaches;

// The reply in hand lets the kernel keep attributes for so long. `caches` outlives the worker.
void note_reply_lasts(KernelCaches& caches, double seconds);
// Call right before or behind the system call that hands the reply over, without a Grants::Delivery.
void see_to_late_reply();

}  // namespace voldfs::fuse
