#pragma once

#include <vector>

#include "brick/replica/heal/heal_host.h"
#include "brick/replica/verify/comparison_group.h"
#include "brick/replica/verify/probe.h"

namespace voldfs::replica {

// The readings of a probe of entries, without the names that updates change meanwhile. The rest is equal on sound
// copies at any position, so nothing has to be frozen. ERANGE or EBADMSG: the change log cannot tell those names.
// ECANCELED: a replica has left. REQUIRES: group.supports_passes()
Result<std::vector<Reading>> read_quiet_names(ComparisonGroup& group, HealHost& host, const Probe& probe);

}  // namespace voldfs::replica
