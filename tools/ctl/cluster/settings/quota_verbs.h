#pragma once

#include "tools/ctl/verb.h"

namespace voldfs::ctl {

// voldctl volume quota.
std::vector<Verb> quota_verbs();

// Waits until the bricks of the volume enforce that map, and a moment for their count. The report names those that do
// not.
Explained<void> await_quota_change(const Place& place, const std::string& name, uint64_t map_version, Report& report);

}  // namespace voldfs::ctl
