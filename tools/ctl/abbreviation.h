#pragma once

#include <set>
#include <string>

namespace voldfs::ctl {

// Returns the one name that begins with `word`. If there is none, or more than one, returns `word` itself.
std::string expand_abbreviation(const std::string& word, const std::set<std::string>& names);

}  // namespace voldfs::ctl
