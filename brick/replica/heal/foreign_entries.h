#pragma once

#include "brick/replica/heal/quarantine.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Moves foreign entries out of the directory `dir`, whose key is `key`, into the replica's quarantine. A foreign entry
// is one that another program has created directly in the brick. It is recognized by its missing key (the id that
// voldfs gives to each replicated inode). The function does nothing unless the directory's ctime shows that it was
// modified out of band.
//
// A replica calls this before it lists a directory for a comparison or a heal, so that a stray file does not make its
// copy differ. A move copies no data and waits for no other replica, so it never stops the replica set. An entry that
// cannot be moved is logged and left to a heal. Any thread may call the function.
//
// Files that were in the brick before the replica set was created have no key either, until the first full heal. So
// unless `is_past_first_heal` is set, only inodes that were created later are moved (see
// Tree::was_created_out_of_band()).
void quarantine_foreign_entries(Tree& tree, Quarantine& quarantine, int dir, const InodeKey& key,
                                bool is_past_first_heal);

}  // namespace voldfs::replica
