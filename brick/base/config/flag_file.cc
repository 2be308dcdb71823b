#include "brick/base/config/flag_file.h"

#include <unistd.h>

#include <algorithm>
#include <array>

#include "brick/base/text/input_file.h"
#include "brick/base/text/user_text.h"

namespace voldfs {
namespace {

constexpr size_t kFlagFileSizeMax = size_t{1} << 20;

// A line ends with LF, CRLF or CR.
std::vector<std::string_view> flag_file_lines(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) {
    const size_t end = std::min(text.find_first_of("\r\n"), text.size());
    lines.push_back(text.substr(0, end));
    text.remove_prefix(end);
    if (!text.empty()) text.remove_prefix(text.starts_with("\r\n") ? 2 : 1);
  }
  return lines;
}

// Whether the file begins as those that voldmgmt writes for its bricks (Reconciler::conf_text()).
bool is_written_by_voldmgmt(std::string_view text, const std::vector<std::string_view>& lines) {
  constexpr std::array<std::string_view, 4> kFirst = {"--path=/", "--map=", "--listen=", "--brick="};
  if (lines.size() < kFirst.size() || text.find('\r') != std::string_view::npos) return false;
  return std::equal(kFirst.begin(), kFirst.end(), lines.begin(),
                    [](std::string_view start, std::string_view line) { return line.starts_with(start); }) &&
         lines[1].ends_with(".json");
}

// voldmgmt writes paths without quotes, and a directory's name may contain " #" or end with a space.
bool is_generated_path(std::string_view line) {
  return line.starts_with("--path=") || (line.starts_with("--map=") && line.ends_with(".json")) ||
         (line.starts_with("--unix=") && line.ends_with(".socket")) ||
         (line.starts_with("--log_file=") && line.ends_with(".log"));
}

bool has_after_blank(std::string_view value, const std::string& mark) {
  return std::ranges::any_of(std::array{" ", "\t", "\xc2\xa0"},
                             [&](const char* blank) { return value.find(blank + mark) != std::string_view::npos; });
}

// Whether the value holds " --" or " -NAME=". A dash alone is common in names of directories.
bool has_second_flag(std::string_view value) {
  for (size_t dash = value.find('-', 1); dash != std::string_view::npos; dash = value.find('-', dash + 1)) {
    const size_t end = value.find_first_not_of("abcdefghijklmnopqrstuvwxyz_", dash + 1);
    const bool is_setting = end != std::string_view::npos && end > dash + 1 && value[end] == '=';
    if (is_setting && (value[dash - 1] == ' ' || value[dash - 1] == '\t')) return true;
  }
  return has_after_blank(value, "--");
}

// Why a value without quotes is probably not meant as it stands. Null: it is.
const char* doubt_about(std::string_view typed) {
  const std::string_view value = trim_blanks(typed);
  const auto has = [value](std::string_view part) { return value.find(part) != std::string_view::npos; };
  if (has_after_blank(typed, "#") || has_after_blank(typed, ";") || has_after_blank(typed, "//"))
    return "a comment must be on a separate line.";
  if (has_second_flag(typed) || has_after_blank(typed, "\\") || value.ends_with('\\'))
    return "each flag must be on a separate line.";
  if (value.starts_with('~') || value.starts_with('$') || has("/$") || has("${") || has("$("))
    return "~ and variables are not expanded.";
  if (has("\\ ") || has("/\"") || has("/'")) return "backslashes and quotes inside a value are not removed.";
  if (value.starts_with('=')) return "the line has a second =.";
  if (value.ends_with(';') || value.ends_with(',')) return "the line ends with a semicolon or a comma.";
  for (const char* quote : {"\xe2\x80\x98", "\xe2\x80\x9c", "\xe2\x80\x9e"}) {
    if (value.starts_with(quote)) return "the value starts with a typographic quote.";
  }
  return nullptr;
}

// What the text after "=" means. A text that may mean two things is refused.
Explained<std::string> flag_value_of(std::string_view typed) {
  const std::string_view value = trim_blanks(typed);
  const bool is_quoted = value.starts_with('"') || value.starts_with('\'');
  // Earlier releases took the blanks and quotes as part of the path, and may have put files there.
  if ((is_quoted || value != typed) && ::access(std::string(typed).c_str(), F_OK) == 0)
    return explain("the path " + quote_for_message(typed) +
                   " exists with these spaces or quotes in its name. Rename it, or put the whole name in quotes.");
  if (is_quoted) {
    if (value.size() < 2 || value.find(value.front(), 1) != value.size() - 1)
      return explain("the closing quote must end the line.");
    return std::string(value.substr(1, value.size() - 2));
  }
  if (const char* const doubt = doubt_about(typed))
    return explain(std::string(doubt) + " If this is part of the value, put the value in quotes.");
  return std::string(value);
}

// REQUIRES: the line is neither blank nor a comment.
Explained<FlagSetting> parse_flag_line(std::string_view line) {
  if (line.find('\0') != std::string_view::npos) return explain("the line contains a zero byte.");
  line.remove_prefix(trim_blanks(line).data() - line.data());
  if (!line.starts_with('-'))
    return explain(quote_for_message(line) + " is not a flag. Write --NAME=VALUE, or start a comment with #.");
  FlagSetting flag = split_flag(line);
  flag.name = std::string(trim_blanks(flag.name));
  if (flag.name.empty() || flag.name.find_first_of(" \t") != std::string::npos)
    return explain(quote_for_message(line) + " is not a flag. Write --NAME=VALUE, with nothing else on the line.");
  if (!flag.value) return flag;
  auto value = flag_value_of(*flag.value);
  if (!value) return explain("--" + flag.name + ": " + value.error());
  flag.value = std::move(*value);
  return flag;
}

}  // namespace

FlagSetting split_flag(std::string_view word) {
  word.remove_prefix(word.starts_with("--") ? 2 : 1);
  const size_t equals = word.find('=');
  FlagSetting flag;
  flag.name = word.substr(0, equals);
  if (equals != std::string_view::npos) flag.value = word.substr(equals + 1);
  return flag;
}

Explained<std::vector<FlagSetting>> parse_flag_file(std::string_view text, const std::string& path) {
  const std::vector<std::string_view> lines = flag_file_lines(text);
  const bool is_generated = is_written_by_voldmgmt(text, lines);
  std::vector<FlagSetting> flags;
  for (size_t i = 0; i < lines.size(); ++i) {
    const std::string_view trimmed = trim_blanks(lines[i]);
    if (trimmed.empty() || trimmed.starts_with('#')) continue;
    const std::string origin = path + ", line " + std::to_string(i + 1) + ": ";
    auto flag = is_generated && is_generated_path(lines[i]) ? Explained<FlagSetting>(split_flag(lines[i]))
                                                            : parse_flag_line(lines[i]);
    if (!flag) return explain(origin + flag.error());
    flag->origin = origin;
    flags.push_back(std::move(*flag));
  }
  return flags;
}

Explained<std::vector<FlagSetting>> read_flag_file(const std::string& path) {
  const auto text = read_text_file(path, kFlagFileSizeMax);
  if (!text) return explain("The flag file " + text.error());
  return parse_flag_file(*text, path);
}

bool fits_flag_file(std::string_view value) {
  return value.find_first_of(std::string_view("\n\r\0", 3)) == std::string_view::npos;
}

}  // namespace voldfs
