#pragma once

#include <vector>

#include "tools/ctl/verb.h"

namespace voldfs::ctl {

// voldctl volume key.
std::vector<Verb> key_verbs();

}  // namespace voldfs::ctl
