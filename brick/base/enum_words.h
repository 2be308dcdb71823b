#pragma once

#include <cstdint>
#include <string>
#include <string_view>

// Declares an enum whose values are words in JSON and logs. The words are the names: kCatchingUp is "catching-up".
// Other releases and programs read them, so a name is never changed.
#define VOLDFS_ENUM(Name, ...)                                                                                       \
  enum class Name : uint8_t { __VA_ARGS__ };                                                                         \
  inline std::string to_string(Name value) { return ::voldfs::enum_word(#__VA_ARGS__, static_cast<size_t>(value)); } \
  static_assert(std::string_view(#__VA_ARGS__).find('=') == std::string_view::npos)

namespace voldfs {

// The word for one of the `names`, which are "kFirst, kSecond".
inline std::string enum_word(std::string_view names, size_t index) {
  std::string word;
  for (const char letter : names) {
    if (letter == ',' && index-- == 0) break;
    if (index != 0) continue;
    if (letter >= 'A' && letter <= 'Z') word += {'-', static_cast<char>(letter - 'A' + 'a')};
    else if (!word.empty()) word += letter;
  }
  return word.empty() ? "unknown" : word.substr(1);
}

// A value of such an enum that another program has named. A newer release's word equals no value, and is passed on.
template <class Enum>
struct OpenEnum {
  OpenEnum() = default;
  OpenEnum(Enum value) : word(to_string(value)) {}
  explicit OpenEnum(std::string given) : word(std::move(given)) {}
  bool operator==(const OpenEnum&) const = default;

  std::string word;
};

}  // namespace voldfs
