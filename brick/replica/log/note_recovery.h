#pragma once

#include <span>

#include "brick/base/result.h"
#include "brick/replica/log/region.h"

namespace voldfs::replica {

class Tree;

// After each of its own changes, a replica notes the inode's ctime in its CtimeTable. An inode with a different ctime
// counts as modified out of band, that is, by another program, directly in the brick. A crash can come between a change
// and its note. The functions in this header keep that from looking like an out-of-band change. Journal calls them
// while it opens, before any other thread uses the tree.

// Call this after the process was killed, with the inodes that were being changed. It notes their current ctimes. If
// the removal of an inode was interrupted, it deletes the inode from the index, which maps keys (the ids of inodes on
// all replicas) to local inodes.
Result<void> finish_cut_changes(Tree& tree, std::span<const InodeKey> in_flight);
// Call this after a power loss, with the regions that may have changed since the last sync. It accepts the ctimes of
// all inodes in the regions, and of the entries of the directories among them, as the result of the replica's own
// changes.
Result<void> accept_ctimes(Tree& tree, std::span<const Region> uncertain);
// Records which inodes are modified out of band now, so that they still count as modified when the detection restarts
// from a later time. voldcheck calls it before Journal::demand_full_heal(). It opens every inode.
Result<void> note_all_out_of_band_changes(Tree& tree);
// Returns true if one of the first kOutOfBandSearchMax inodes in the regions was modified out of band, is unreadable,
// or is lost (it is in the index, but cannot be opened).
Result<bool> has_out_of_band_inode(Tree& tree, std::span<const Region> uncertain);

}  // namespace voldfs::replica
