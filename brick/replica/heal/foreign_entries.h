#pragma once

#include "brick/replica/heal/quarantine.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Moves whatever another program has put into a touched directory into the quarantine. Those are the entries without a
// key. A move takes no space and waits for no other replica, so it never stops the set. What cannot be moved is logged,
// and left to a heal. Any thread.
//
// Files from before the set have no key either, until the first full heal. Unless `is_past_first_heal`, only those
// that were born later are moved (Tree::was_created_out_of_band()).
void quarantine_foreign_entries(Tree& tree, Quarantine& quarantine, int dir, const InodeKey& key,
                                bool is_past_first_heal);

}  // namespace voldfs::replica
