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

// server.lock-timeout and server.tcp-user-timeout are *twins*: one option under two names. They are no OptionAlias,
// because older peers would apply the entry differently. So a command that names one also names the other, if that is
// stored.
void keep_twins_in_step(OptionValues& changes, const OptionValues& stored);
void add_twins(std::vector<std::string>& reset, const OptionValues& stored);

}  // namespace voldfs::mgmt
