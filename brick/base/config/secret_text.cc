#include "brick/base/config/secret_text.h"

#include <charconv>

#include "brick/base/text/input_file.h"
#include "brick/base/text/user_text.h"

namespace voldfs {
namespace {

constexpr size_t kSecretDigitCount = 64;
constexpr size_t kSecretFileSizeMax = size_t{64} << 10;

}  // namespace

Explained<std::vector<uint8_t>> parse_secret_text(std::string_view text, const std::string& subject) {
  const auto refuse = [&](const std::string& cause) {
    return explain(subject + " is not 64 hexadecimal digits: " + cause + ".");
  };
  const std::string_view digits = trim_blanks(text);
  if (digits.empty()) return refuse("it is empty");
  const auto line_of = [&](const char* at) { return "line " + std::to_string(line_number_at(text, at - text.data())); };
  if (const size_t other = digits.find_first_not_of("0123456789abcdefABCDEF"); other != std::string_view::npos) {
    const std::string_view rest = trim_blanks(digits.substr(other));
    return refuse(line_of(rest.data()) + (other == kSecretDigitCount
                                              ? " has extra text after the digits"
                                              : " contains a space, a line break or another invalid character"));
  }
  if (digits.size() != kSecretDigitCount)
    return refuse(line_of(digits.data()) + " has " + std::to_string(digits.size()));
  std::vector<uint8_t> secret(kSecretDigitCount / 2);
  for (size_t i = 0; i < secret.size(); ++i)
    std::from_chars(digits.data() + 2 * i, digits.data() + 2 * i + 2, secret[i], 16);
  return secret;
}

Explained<std::vector<uint8_t>> read_secret_text(const std::string& path) {
  const auto text = read_text_file(path, kSecretFileSizeMax);
  if (!text) return explain("The secret " + text.error());
  return parse_secret_text(*text, "The secret " + path);
}

std::string secret_digits(const std::vector<uint8_t>& secret) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string digits;
  for (const uint8_t byte : secret) digits.append({kDigits[byte >> 4], kDigits[byte & 15]});
  return digits;
}

}  // namespace voldfs
