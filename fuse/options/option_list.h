#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/result.h"

// The syntax of a list of mount options, as mount(8) defines it.
namespace voldfs::fuse {

// NAME or NAME=VALUE.
struct OptionItem {
  std::string text;  // as it was given
  std::string name;
  std::optional<std::string> value;  // without the quotes around it
};

// Splits a list at the commas that are not between double quotes. Empty items are left out. Fails if a quote is not
// closed.
Explained<std::vector<OptionItem>> split_options(std::string_view text);

// Rewrites a command line so that all its lists of options (-o LIST, -oLIST, --o=LIST) are one flag. Lists add up for
// mount(8), but gflags would keep only the last.
std::vector<std::string> join_option_flags(const std::vector<std::string>& words);

// Reads on, yes, true, enable and 1, or off, no, false, disable and 0, in any letter case.
std::optional<bool> parse_boolean(std::string_view value);

}  // namespace voldfs::fuse
