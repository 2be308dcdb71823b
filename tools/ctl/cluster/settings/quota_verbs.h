#pragma once

#include "tools/ctl/verb.h"

namespace voldfs::ctl {

// voldctl volume quota.
std::vector<Verb> quota_verbs();

}  // namespace voldfs::ctl
