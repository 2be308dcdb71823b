#pragma once

#include <string>
#include <vector>

#include "mgmt/state/options.h"

// Checks options as users type them. This happens before a command is proposed, and never when it is applied. So a
// later release may accept other keys and values.
namespace voldfs::mgmt {

// The key as it is stored. The input may have any letter case, and may lack its prefix if that leaves no doubt.
Explained<std::string> resolve_option_key(const std::string& typed);

struct OptionSettings {
  OptionValues values;             // for store_option()
  std::vector<std::string> notes;  // for the user: which of them have no effect
};

// Fails if a key or a value is refused, or if two of them contradict each other.
Explained<OptionSettings> resolve_options(const OptionValues& typed);

}  // namespace voldfs::mgmt
