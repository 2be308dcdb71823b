#include "mgmt/state/options.h"

#include <algorithm>
#include <charconv>
#include <cmath>

#include "brick/base/config/address_list.h"
#include "brick/base/config/snapshot_schedule.h"
#include "brick/base/text/edit_distance.h"
#include "brick/base/text/user_text.h"
#include "mgmt/state/cluster_state.h"
#include "mgmt/state/option_aliases.h"

namespace voldfs::mgmt {

namespace {

static_assert(OptionFormat{kFormatOfGrowth} == OptionFormat::kGrowth);
static_assert(OptionFormat{kFormatOfAccess} == OptionFormat::kAccess);

constexpr const char* kAccessOptions[] = {kAllowOption.key, kRejectOption.key, kReadOnlyOption.key,
                                          kEncryptionOption.key};

// What may have been meant; empty: no option is like it.
std::string suggestion(std::string_view key) {
  const std::string_view begin = key.substr(0, kNameMax);
  std::vector<std::string> names, keys;  // a key may be given without its prefix
  const auto add = [&](const std::string& known) {
    names.insert(names.end(), {known, known.substr(known.find('.') + 1)});
    keys.insert(keys.end(), 2, known);
  };
  for (const OptionInfo& option : kVolumeOptions) add(option.key);
  for (const OptionAlias& alias : option_aliases()) add(alias.key);
  if (const std::string name = nearest_word(begin, names); !name.empty() && name != begin)
    return " Did you mean " + keys[std::ranges::find(names, name) - names.begin()] + "?";
  const auto* best = std::ranges::min_element(kVolumeOptions, [&](const auto& a, const auto& b) {
    return edit_distance(begin, a.key) < edit_distance(begin, b.key);
  });
  const std::string nearest = best->key;
  return 2 * edit_distance(begin, nearest) > nearest.size() ? "" : " Did you mean " + nearest + "?";
}

Explained<std::string> bad_value(const OptionInfo& option, std::string_view value) {
  return explain("\"" + std::string(value) + "\" is not a valid value for " + option.key + ". Expected " +
                 range_of(option) + ".");
}

Explained<std::string> check_number(const OptionInfo& option, std::string_view value) {
  std::string_view digits = value;
  if (option.range.type == OptionType::kPercent && digits.ends_with('%')) digits.remove_suffix(1);
  double number = 0;
  const auto [end, error] =
      std::from_chars(digits.data(), digits.data() + digits.size(), number, std::chars_format::fixed);
  if (error != std::errc() || end != digits.data() + digits.size() || !std::isfinite(number))
    return bad_value(option, value);
  if (number < option.range.low || number > option.range.high) return bad_value(option, value);
  if (number != std::floor(number)) return bad_value(option, value);
  return std::string(digits);
}

Explained<std::string> check_bool(const OptionInfo& option, std::string_view value) {
  const auto is_on = parse_switch(value);
  if (!is_on) return bad_value(option, value);
  return std::string(*is_on ? "on" : "off");
}

Explained<std::string> check_addresses(const OptionInfo& option, std::string_view value) {
  const auto list = AddressList::parse(value);
  if (!list) return explain(std::string(option.key) + ": " + list.error());
  // An empty auth.allow admits everybody, which is not what a script with an unset variable means.
  if (list->empty() && *option.default_value) return bad_value(option, value);
  return list->text();
}

Explained<std::string> check_directory(const OptionInfo& option, std::string_view value) {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-/";
  if (value.empty()) return std::string();  // off
  std::string_view path = value;
  if (path.ends_with('/')) path.remove_suffix(1);
  const bool is_plain = path.starts_with('/') && !path.ends_with('/') && path.find("//") == path.npos &&
                        path.find("/.") == path.npos && path.find_first_not_of(kLetters) == path.npos;
  if (!is_plain || std::ssize(path) > option.range.high) return bad_value(option, value);
  return std::string(path);
}

bool is_user_key(std::string_view key) {
  return key.size() > 5 && key.size() <= 2 * kNameMax && key.starts_with("user.") &&
         std::all_of(key.begin(), key.end(), [](unsigned char c) { return c > ' ' && c < 0x7f && c != '='; });
}

}  // namespace

const OptionInfo* find_option(std::string_view key) {
  const auto* found = std::ranges::find(kVolumeOptions, key, &OptionInfo::key);
  return found == std::end(kVolumeOptions) ? nullptr : found;
}

bool known_option(std::string_view key) { return is_user_key(key) || find_option(key); }

uint32_t format_of_option(std::string_view key) {
  if (is_user_key(key)) return 0;
  const OptionInfo* option = find_option(key);
  return option ? static_cast<uint32_t>(option->format) : kFormatOfAccess;
}

std::string no_option(std::string_view key) {
  return "There is no option " + escape_invalid_utf8(key.substr(0, 2 * kNameMax)) + "." + suggestion(key) +
         " To list the options, run: voldctl volume set help.";
}

std::string option_value(const OptionValues& options, const std::string& key) {
  if (const auto stored = options.find(key); stored != options.end()) return stored->second;
  const OptionInfo* option = find_option(key);
  return option ? option->default_value : "";
}

bool is_access_option(std::string_view key) {
  return std::ranges::any_of(kAccessOptions, [&](const char* each) { return key == each; });
}

std::vector<std::string> access_rules(const OptionValues& options) {
  std::vector<std::string> keys;
  for (const char* key : kAccessOptions) {
    const std::string value = option_value(options, key);
    if (value != option_value({}, key) && value != "off") keys.emplace_back(key);
  }
  return keys;
}

std::optional<bool> parse_switch(std::string_view value) {
  for (std::string_view yes : {"on", "yes", "true", "enable", "1"}) {
    if (value == yes) return true;
  }
  for (std::string_view no : {"off", "no", "false", "disable", "0"}) {
    if (value == no) return false;
  }
  return std::nullopt;
}

Explained<std::string> check_option(std::string_view key, std::string_view value) {
  if (value.size() > kOptionValueMax)
    return explain("A value can have at most " + std::to_string(kOptionValueMax) + " bytes.");
  if (is_user_key(key)) return std::string(value);
  const OptionInfo* option = find_option(key);
  if (!option) return explain(no_option(key));
  switch (option->range.type) {
    case OptionType::kBool: return check_bool(*option, value);
    case OptionType::kChoice: return option->range.find(value) ? std::string(value) : bad_value(*option, value);
    case OptionType::kAddresses: return check_addresses(*option, value);
    case OptionType::kDirectory: return check_directory(*option, value);
    case OptionType::kSchedule: return SnapshotSchedule::parse(value).map(&SnapshotSchedule::to_string);
    case OptionType::kInteger:
    case OptionType::kPercent:
    case OptionType::kSeconds: return check_number(*option, value);
  }
  return bad_value(*option, value);
}

std::string plain_option_value(std::string_view key, std::string_view value) {
  const OptionInfo* const option = find_option(key);
  if (!option || option->range.type == OptionType::kAddresses) return std::string(value);
  if (option->range.type == OptionType::kDirectory || option->range.type == OptionType::kSchedule)
    return std::string(trim_blanks(value));
  const std::string lower = ascii_lower(trim_blanks(value));
  if (const auto is_on = parse_switch(lower); is_on && key == kEncryptionOption.key) return *is_on ? "on" : "off";
  const auto checked = check_option(key, lower);
  if (!checked) return std::string(value);
  if (option->range.type == OptionType::kBool || option->range.type == OptionType::kChoice) return *checked;
  int64_t whole = 0;  // check_number() has seen that only zeros follow a point
  std::from_chars(checked->data(), checked->data() + checked->size(), whole);
  return std::to_string(whole);
}

std::string range_of(const OptionInfo& option) {
  const std::string bounds = std::to_string(option.range.low) + " to " + std::to_string(option.range.high);
  switch (option.range.type) {
    case OptionType::kBool: return "on or off";
    case OptionType::kAddresses: return "addresses, networks or patterns, separated by commas";
    case OptionType::kDirectory:
      return "a path below the volume's root, such as /claims, of up to " + std::to_string(option.range.high) +
             " letters, digits and ._-, in which no name starts with a dot";
    case OptionType::kSchedule: return "off, or counts and periods such as 24x1h,30x1d";
    case OptionType::kChoice: {
      std::string choices(option.range.choices);
      for (size_t bar; (bar = choices.find('|')) != std::string::npos;) choices.replace(bar, 1, ", ");
      return "one of " + choices;
    }
    case OptionType::kInteger: return bounds;
    case OptionType::kPercent: return bounds + " percent";
    case OptionType::kSeconds: return bounds + " seconds";
  }
  return "";
}

}  // namespace voldfs::mgmt
