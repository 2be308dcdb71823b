#pragma once

#include <span>

#include "brick/base/result.h"
#include "brick/replica/log/region.h"

namespace voldfs::replica {

class Tree;

// A crash parts a change from its note in the CtimeTable. These keep that from looking like another program's work.

// After a kill: writes the notes that were due, and zeroes the records of the inodes whose removal it has cut.
Result<void> finish_cut_changes(Tree& tree, std::span<const InodeKey> in_flight);
// After a power loss: takes the ctimes of all inodes in the regions for the replica's own.
Result<void> accept_ctimes(Tree& tree, std::span<const Region> uncertain);
// Before the watch begins anew: keeps the inodes touched that are touched now. It opens every inode.
Result<void> note_all_out_of_band_changes(Tree& tree);
// Whether one of the first kOutOfBandSearchMax inodes in the regions is touched or lost.
Result<bool> has_out_of_band_inode(Tree& tree, std::span<const Region> uncertain);

}  // namespace voldfs::replica
