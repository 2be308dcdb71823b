#pragma once

#include "brick/base/result.h"
#include "brick/replica/heal/heal_options.h"
#include "brick/replica/heal/quarantine.h"
#include "brick/replica/log/journal.h"
#include "brick/replica/net/link.h"

namespace voldfs::replica {

// Runs the target's side of a heal, in which the primary makes this replica's tree (its copy of the files) equal to its
// own. heal_source.h has the primary's side and an overview. Secondary calls this function when the primary opens a
// link for a heal. It answers the primary's requests on the calling thread until the heal ends, and nothing else may
// change the tree meanwhile.
//
// Before the first change, the journal's condition (how far the tree can be trusted) becomes kUnusable, so that a
// partly healed replica is never elected as primary. After a successful heal, the condition is kExact. On failure, the
// result is an error message for the administrator, and the next heal continues from what the journal has recorded.
Explained<void> serve_heal(Tree& tree, Journal& journal, Quarantine& quarantine, Link& link,
                           const HealOptions& options = {});

}  // namespace voldfs::replica
