#include "tools/ctl/abbreviation.h"

#include <algorithm>

namespace voldfs::ctl {

std::string expand_abbreviation(const std::string& word, const std::set<std::string>& names) {
  const auto matches = [&](const std::string& name) { return name.starts_with(word); };
  return !word.empty() && std::ranges::count_if(names, matches) == 1 ? *names.lower_bound(word) : word;
}

}  // namespace voldfs::ctl
