#pragma once

#include "brick/replica/verify/judgement.h"

namespace voldfs::replica {

// At the primary: whether its copy of a directory differs only by files that another program has put there, under
// names that no other copy has. Those are adopted (docs/design/damage.md). It walks the new subdirectories.
bool has_only_new_entries(Tree& tree, const Difference& difference);

}  // namespace voldfs::replica
