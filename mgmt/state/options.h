#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/volume_options.h"
#include "brick/base/result.h"

// The options of a volume, as `voldctl volume set help` shows them.
namespace voldfs::mgmt {

const OptionInfo* find_option(std::string_view key);
// In the table, or one of the user's own ("user.*"), which voldfs keeps and shows and does not read.
bool known_option(std::string_view key);
// The kCommandsFormat that a voldmgmt needs to store this key; 0: any.
uint32_t format_of_option(std::string_view key);
// The refusal of an unknown key, with the nearest one.
std::string no_option(std::string_view key);
// The stored value, or the default, or an empty string.
std::string option_value(const OptionValues& options, const std::string& key);
// Whether the option decides whom bricks admit, and to what.
bool is_access_option(std::string_view key);
// The keys whose values make bricks refuse clients or writes. A brick of an older release ignores them.
std::vector<std::string> access_rules(const OptionValues& options);
// Reads on, yes, true, enable, 1 and their opposites.
std::optional<bool> parse_switch(std::string_view value);
// The value as it is stored ("yes" becomes "on"), or a sentence: no such option (with the nearest key), out of range.
Explained<std::string> check_option(std::string_view key, std::string_view value);
// The spelling of a value that bricks and mounts read: "5.0" becomes "5", and "DEBUG" becomes "debug". Any other value
// is returned as it is. Call it before a command enters the log, because all releases must apply an entry alike.
std::string plain_option_value(std::string_view key, std::string_view value);
std::string range_of(const OptionInfo& option);  // for people: "0 to 50 percent", "one of wait, error"

}  // namespace voldfs::mgmt
