#pragma once

#include <vector>

#include "brick/replica/heal/heal_host.h"
#include "brick/replica/verify/comparison_group.h"
#include "brick/replica/verify/probe.h"

namespace voldfs::replica {

// Compares the entries of a directory on all replicas while clients keep changing it. It returns one reading of `probe`
// for each replica in `group`, computed without the names that the primary's change log shows to have changed during
// the call. The remaining ("quiet") names are equal on all intact copies, however far each replica has come in the
// stream of updates. verify() uses this to confirm a mismatch without freezing the updates while a large directory is
// listed.
//
// Fails with ERANGE or EBADMSG if the change log cannot tell which names have changed, and with ECANCELED if a replica
// has stopped following the stream of updates. REQUIRES: group.supports_passes()
Result<std::vector<Reading>> read_quiet_names(ComparisonGroup& group, HealHost& host, const Probe& probe);

}  // namespace voldfs::replica
