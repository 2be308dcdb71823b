#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/result.h"

// The secret of a volume or a cluster as a file holds it: 32 bytes written as 64 hexadecimal digits.
namespace voldfs {

// Takes digits of either case, with any white space around them. The error names the cause and the line, and it never
// shows a part of the text. `subject` begins the error, as in "The secret /etc/voldfs/secret".
Explained<std::vector<uint8_t>> parse_secret_text(std::string_view text, const std::string& subject);

// Reads and parses a file. The caller checks its permissions.
Explained<std::vector<uint8_t>> read_secret_text(const std::string& path);

// The 64 digits in lower case.
std::string secret_digits(const std::vector<uint8_t>& secret);

}  // namespace voldfs
