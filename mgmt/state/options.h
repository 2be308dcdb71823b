#pragma once

#include <span>
#include <string>
#include <string_view>

#include "brick/base/result.h"

// The options of a volume, as `voldctl volume set help` shows them.
namespace voldfs::mgmt {

enum class OptionType { kBool, kInteger, kPercent, kSeconds, kChoice };

struct OptionInfo {
  const char* key;
  OptionType type;
  const char* default_value;
  double low, high;     // both inside; kChoice: unused
  const char* choices;  // kChoice: separated by '|'
  const char* meaning;
};

std::span<const OptionInfo> option_table();
const OptionInfo* find_option(std::string_view key);
// In the table, or one of the user's own ("user.*"), which voldfs keeps and shows and does not read.
bool known_option(std::string_view key);
// Whether the option has come with kFormatOfGrowth, so that an older voldmgmt refuses it.
bool is_growth_option(std::string_view key);
// The value as it is stored ("yes" becomes "on"), or a sentence: no such option (with the nearest key), out of range.
Explained<std::string> check_option(std::string_view key, std::string_view value);
// The spelling of a value that bricks and mounts read: "5.0" becomes "5", and "DEBUG" becomes "debug". Any other value
// is returned as it is. Call it before a command enters the log, because all releases must apply an entry alike.
std::string plain_option_value(std::string_view key, std::string_view value);
std::string range_of(const OptionInfo& option);  // for people: "0 to 50 percent", "one of wait, error"

}  // namespace voldfs::mgmt
