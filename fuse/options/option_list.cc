#include "fuse/options/option_list.h"

#include <algorithm>
#include <cctype>

namespace voldfs::fuse {
namespace {

OptionItem option_item(std::string_view text) {
  const size_t equals = text.find('=');
  OptionItem item{std::string(text), std::string(text.substr(0, equals)), std::nullopt};
  if (equals == std::string_view::npos) return item;
  std::string_view value = text.substr(equals + 1);
  // No shell removes single quotes from a line of fstab. A path would become a relative one with them.
  if (value.size() >= 2 && (value.front() == '"' || value.front() == '\'') && value.back() == value.front())
    value = value.substr(1, value.size() - 2);
  item.value = std::string(value);
  return item;
}

}  // namespace

Explained<std::vector<OptionItem>> split_options(std::string_view text) {
  std::vector<OptionItem> items;
  bool is_quoted = false;
  size_t start = 0;
  for (size_t at = 0; at <= text.size(); ++at) {
    if (at < text.size() && text[at] == '"') is_quoted = !is_quoted;
    if (at < text.size() && (is_quoted || text[at] != ',')) continue;
    const std::string_view item = text.substr(start, at - start);
    if (is_quoted) return explain("missing closing double quote in the mount option " + std::string(item));
    if (!item.empty()) items.push_back(option_item(item));
    start = at + 1;
  }
  return items;
}

std::vector<std::string> join_option_flags(const std::vector<std::string>& words) {
  std::vector<std::string> out;
  size_t joined = 0;  // the place of the one flag in `out`; 0: there is none yet
  bool has_flags_left = true;
  for (size_t at = 0; at < words.size(); ++at) {
    const std::string& word = words[at];
    has_flags_left = has_flags_left && word != "--";
    std::optional<std::string> list;
    if (word == "-o" || word == "--o") {
      if (has_flags_left && at + 1 < words.size()) list = words[++at];
    } else if (word.starts_with("-o=") || word.starts_with("--o=")) {
      list = word.substr(word.find('=') + 1);
    } else if (word.starts_with("-o")) {
      list = word.substr(2);
    }
    if (!list || !has_flags_left || out.empty()) {
      out.push_back(word);
    } else if (joined == 0) {
      joined = out.size();
      out.push_back("--o=" + *list);
    } else {
      out[joined] += "," + *list;
    }
  }
  return out;
}

std::optional<bool> parse_boolean(std::string_view value) {
  const auto is = [value](std::string_view word) {
    return std::ranges::equal(value, word,
                              [](unsigned char given, char lower) { return std::tolower(given) == lower; });
  };
  if (is("on") || is("yes") || is("true") || is("enable") || is("1")) return true;
  if (is("off") || is("no") || is("false") || is("disable") || is("0")) return false;
  return std::nullopt;
}

}  // namespace voldfs::fuse
