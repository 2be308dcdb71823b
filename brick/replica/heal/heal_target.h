#pragma once

#include "brick/base/result.h"
#include "brick/replica/heal/heal_options.h"
#include "brick/replica/heal/quarantine.h"
#include "brick/replica/log/journal.h"
#include "brick/replica/net/link.h"

namespace voldfs::replica {

// The other end of heal(). Nothing else may change the tree meanwhile. The replica is kUnusable from before the first
// change, and kExact after a success.
Explained<void> serve_heal(Tree& tree, Journal& journal, Quarantine& quarantine, Link& link,
                           const HealOptions& options = {});

}  // namespace voldfs::replica
