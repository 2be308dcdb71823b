#pragma once

#include <fmt/format.h>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

// Text and paths that people type. They may hold any bytes.
namespace voldfs {

// Whether `text` is well-formed UTF-8 (RFC 3629). JSON and Prometheus take nothing else.
bool is_utf8(std::string_view text);

// Replaces each byte that is not part of a UTF-8 character by `prefix` and two hexadecimal digits.
std::string escape_invalid_utf8(std::string_view text, std::string_view prefix = "\\x");

// Returns `text` in double quotes for a message. The result is one line of UTF-8, and a long text is shortened.
std::string quote_for_message(std::string_view text);

// Removes white space from both ends. That includes the no-break spaces, zero-width spaces and byte order marks that
// come along when text is pasted.
std::string_view trim_blanks(std::string_view text);

// Turns ASCII letters into lower case.
std::string ascii_lower(std::string_view text);

// The number of the line that holds the byte at `offset`. The first line is 1.
size_t line_number_at(std::string_view text, size_t offset);

// Returns `path` as an absolute path without ".", "..", repeated slashes or a trailing slash. The path need not exist.
// Symbolic links are resolved only where ".." follows them. An empty path stays empty.
std::string absolute_path(const std::string& path);

inline std::string joined(const std::vector<std::string>& words, const char* separator = ", ") {
  return fmt::to_string(fmt::join(words, separator));
}

}  // namespace voldfs
