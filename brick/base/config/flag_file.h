#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/result.h"

// Reads flag files. FLAG FILES in voldmgmt(8) describes the format.
//
// The reader of gflags is not used. It drops unknown flags in silence, and all flags after a line that it cannot read.
namespace voldfs {

struct FlagSetting {
  std::string name;                  // without the leading dashes
  std::optional<std::string> value;  // none: there was no "="
  std::string origin;                // begins a message: "FILE, line N: ", or empty for the command line
};

// Splits "--NAME=VALUE", "-NAME=VALUE" or "--NAME" as it stands. REQUIRES: `word` begins with a dash.
FlagSetting split_flag(std::string_view word);

// Every line is a flag, a comment or blank, or else the error names the line. `path` is used for messages.
Explained<std::vector<FlagSetting>> parse_flag_file(std::string_view text, const std::string& path);
Explained<std::vector<FlagSetting>> read_flag_file(const std::string& path);

// Whether `value` can stand in a line of a flag file.
bool fits_flag_file(std::string_view value);

}  // namespace voldfs
