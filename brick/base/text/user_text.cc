#include "brick/base/text/user_text.h"

#include <algorithm>
#include <array>
#include <filesystem>

namespace voldfs {
namespace {

constexpr size_t kQuotedSizeMax = 200;

constexpr std::array<std::string_view, 9> kBlanks = {" ",  "\t",       "\n",           "\r",          "\v",
                                                     "\f", "\xc2\xa0", "\xe2\x80\x8b", "\xef\xbb\xbf"};

// The size of the character that `text` begins with, or 0 if it is ill-formed (RFC 3629, section 4).
size_t utf8_character_size(std::string_view text) {
  const auto byte = [&](size_t index) { return static_cast<unsigned char>(text[index]); };
  const unsigned first = byte(0);
  if (first < 0x80) return 1;
  if (first < 0xc2 || first > 0xf4) return 0;
  const size_t size = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
  if (text.size() < size) return 0;
  const unsigned low = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
  const unsigned high = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
  if (byte(1) < low || byte(1) > high) return 0;
  for (size_t i = 2; i < size; ++i) {
    if ((byte(i) & 0xc0) != 0x80) return 0;
  }
  return size;
}

void append_escaped_byte(std::string& out, std::string_view prefix, unsigned char byte) {
  constexpr std::string_view kDigits = "0123456789ABCDEF";
  out.append(prefix).append({kDigits[byte >> 4], kDigits[byte & 15]});
}

}  // namespace

bool is_utf8(std::string_view text) {
  while (!text.empty()) {
    const size_t size = utf8_character_size(text);
    if (size == 0) return false;
    text.remove_prefix(size);
  }
  return true;
}

std::string escape_invalid_utf8(std::string_view text, std::string_view prefix) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const size_t size = utf8_character_size(text);
    if (size == 0) append_escaped_byte(out, prefix, text[0]);
    else out.append(text, 0, size);
    text.remove_prefix(std::max<size_t>(size, 1));
  }
  return out;
}

std::string quote_for_message(std::string_view text) {
  std::string out = "\"";
  while (!text.empty() && out.size() < kQuotedSizeMax) {
    const size_t size = utf8_character_size(text);
    const auto first = static_cast<unsigned char>(text[0]);
    if (size == 0 || first < ' ' || first == 0x7f) append_escaped_byte(out, "\\x", first);
    else out.append(text, 0, size);
    text.remove_prefix(std::max<size_t>(size, 1));
  }
  return out + (text.empty() ? "\"" : "...\"");
}

std::string_view trim_blanks(std::string_view text) {
  for (size_t before = 0; before != text.size();) {
    before = text.size();
    for (const std::string_view blank : kBlanks) {
      if (text.starts_with(blank)) text.remove_prefix(blank.size());
      if (text.ends_with(blank)) text.remove_suffix(blank.size());
    }
  }
  return text;
}

std::string ascii_lower(std::string_view text) {
  std::string lower(text);
  for (char& c : lower) {
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  }
  return lower;
}

size_t line_number_at(std::string_view text, size_t offset) {
  const std::string_view before = text.substr(0, offset);
  return 1 + static_cast<size_t>(std::count(before.begin(), before.end(), '\n'));
}

std::string absolute_path(const std::string& path) {
  std::error_code error;
  const std::filesystem::path whole = std::filesystem::absolute(path, error);
  if (error) return path;
  std::filesystem::path result = "/";
  for (const std::filesystem::path& part : whole.relative_path()) {
    if (part == "..") {
      const std::filesystem::path real = std::filesystem::canonical(result, error);
      result = (error ? result : real).parent_path();
    } else if (!part.empty() && part != ".") {
      result /= part;
    }
  }
  return result;
}

}  // namespace voldfs
