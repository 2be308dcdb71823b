#include "mgmt/state/options.h"

#include <algorithm>
#include <charconv>
#include <cmath>

#include "brick/base/address_list.h"
#include "brick/base/edit_distance.h"
#include "brick/base/user_text.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

namespace {

// Held against what bricks and mounts heed by tests/mount/managed/options_test.cc and access_test.cc.
// What does nothing is not here.
constexpr OptionInfo kOptions[] = {
    {"auth.allow", OptionType::kAddresses, "*", 0, 0, "",
     "The clients that may mount the volume. The hosts of its bricks need not be listed.", kFormatOfAccess},
    {"auth.reject", OptionType::kAddresses, "", 0, 0, "",
     "The clients that may not mount the volume, even if auth.allow lists them.", kFormatOfAccess},
    {"brick.log-level", OptionType::kChoice, "info", 0, 0, "error|warn|info|debug",
     "The least that the bricks of the volume write to their logs."},
    {"brick.min-free", OptionType::kPercent, "1", 0, 50, "",
     "A brick with less than this free, of space or of inodes, gets no new files; they go to another brick."},
    {"client.brick-down-timeout", OptionType::kSeconds, "0", 0, 86400, "",
     "How long an operation waits for a brick that is down before it fails with EIO (client.on-brick-down=wait); 0: without end. "
     "A mount's own brick-timeout= wins."},
    {"client.log-level", OptionType::kChoice, "info", 0, 0, "error|warn|info|debug",
     "The least that mounts write to their logs. A mount's own log-level= wins."},
    {"client.on-brick-down", OptionType::kChoice, "wait", 0, 0, "wait|error",
     "What an operation does that needs a brick that is down: wait for it, or fail with EIO at once. Other bricks' files are not concerned. "
     "A mount's own on-brick-down= wins."},
    {"cluster.min-in-sync", OptionType::kChoice, "auto", 0, 0, "auto|1|2|3",
     "How many replicas of a set must be in sync for it to serve, but at most all that store files. "
     "auto is 2 with three copies, and 1 otherwise.",
     kFormatOfAccess},
    {"cluster.rebal-throttle", OptionType::kChoice, "normal", 0, 0, "lazy|normal|aggressive",
     "How much of its time a brick spends on a rebalance or a removal: 10, 50 or 100 percent.", kFormatOfGrowth},
    {"features.read-only", OptionType::kBool, "off", 0, 0, "", "Whether the bricks refuse every change with EROFS.",
     kFormatOfAccess},
    {"performance.write-behind", OptionType::kBool, "on", 0, 0, "",
     "Whether a mount may gather its writes to a file that no other mount uses.", kFormatOfAccess},
    {"storage.owner-gid", OptionType::kInteger, "-1", -1, UINT32_MAX - 1, "",
     "The group of the volume's root directory; -1 leaves it as it is.", kFormatOfAccess},
    {"storage.owner-uid", OptionType::kInteger, "-1", -1, UINT32_MAX - 1, "",
     "The owner of the volume's root directory; -1 leaves it as it is.", kFormatOfAccess},
    {kEncryptionOption, OptionType::kChoice, "on", 0, 0, "on|off|required",
     "Whether TCP connections to bricks use TLS. With on, programs of older releases connect in clear text; "
     "required locks them out.",
     kFormatOfAccess},
    {"volume.dir-copies", OptionType::kInteger, "2", 1, 2, "",
     "On how many bricks the record of a directory is kept that is made from now on. With 1, a lost brick cuts off paths through it."},
};

constexpr const char* kAccessOptions[] = {"auth.allow", "auth.reject", "features.read-only", kEncryptionOption};

// What may have been meant; empty: no option is like it.
std::string suggestion(std::string_view key) {
  const std::string_view begin = key.substr(0, kNameMax);
  const auto* best = std::min_element(std::begin(kOptions), std::end(kOptions), [&](const auto& a, const auto& b) {
    return edit_distance(begin, a.key) < edit_distance(begin, b.key);
  });
  const std::string nearest = best->key;
  return 2 * edit_distance(begin, nearest) > nearest.size() ? "" : " Did you mean " + nearest + "?";
}

std::string number_text(double value) {
  std::string text = std::to_string(value);
  while (text.ends_with('0')) text.pop_back();
  if (text.ends_with('.')) text.pop_back();
  return text;
}

Explained<std::string> bad_value(const OptionInfo& option, std::string_view value) {
  return explain("\"" + std::string(value) + "\" is no value for " + option.key + ": it takes " + range_of(option) +
                 ".");
}

Explained<std::string> check_number(const OptionInfo& option, std::string_view value) {
  std::string_view digits = value;
  if (option.type == OptionType::kPercent && digits.ends_with('%')) digits.remove_suffix(1);
  double number = 0;
  const auto [end, error] =
      std::from_chars(digits.data(), digits.data() + digits.size(), number, std::chars_format::fixed);
  if (error != std::errc() || end != digits.data() + digits.size() || !std::isfinite(number))
    return bad_value(option, value);
  if (number < option.low || number > option.high) return bad_value(option, value);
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

Explained<std::string> check_choice(const OptionInfo& option, std::string_view value) {
  std::string_view rest = option.choices;
  while (!rest.empty()) {
    const size_t bar = rest.find('|');
    if (rest.substr(0, bar) == value) return std::string(value);
    rest = bar == std::string_view::npos ? "" : rest.substr(bar + 1);
  }
  return bad_value(option, value);
}

bool is_user_key(std::string_view key) {
  return key.size() > 5 && key.size() <= 2 * kNameMax && key.starts_with("user.") &&
         std::all_of(key.begin(), key.end(), [](unsigned char c) { return c > ' ' && c < 0x7f && c != '='; });
}

}  // namespace

std::span<const OptionInfo> option_table() { return kOptions; }

const OptionInfo* find_option(std::string_view key) {
  const auto* found =
      std::find_if(std::begin(kOptions), std::end(kOptions), [&](const auto& option) { return option.key == key; });
  return found == std::end(kOptions) ? nullptr : found;
}

bool known_option(std::string_view key) { return is_user_key(key) || find_option(key); }

uint32_t format_of_option(std::string_view key) {
  if (is_user_key(key)) return 0;
  const OptionInfo* option = find_option(key);
  return option ? option->format : kFormatOfAccess;
}

std::string no_option(std::string_view key) {
  return "There is no option " + escape_invalid_utf8(key.substr(0, 2 * kNameMax)) + "." + suggestion(key) +
         " `voldctl volume set help` lists them.";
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
    return explain("A value has at most " + std::to_string(kOptionValueMax) + " bytes.");
  if (is_user_key(key)) return std::string(value);
  const OptionInfo* option = find_option(key);
  if (!option) return explain(no_option(key));
  switch (option->type) {
    case OptionType::kBool: return check_bool(*option, value);
    case OptionType::kChoice: return check_choice(*option, value);
    case OptionType::kAddresses: return check_addresses(*option, value);
    case OptionType::kInteger:
    case OptionType::kPercent:
    case OptionType::kSeconds: return check_number(*option, value);
  }
  return bad_value(*option, value);
}

std::string plain_option_value(std::string_view key, std::string_view value) {
  const OptionInfo* const option = find_option(key);
  if (!option || option->type == OptionType::kAddresses) return std::string(value);
  const std::string lower = ascii_lower(trim_blanks(value));
  if (const auto is_on = parse_switch(lower); is_on && key == kEncryptionOption) return *is_on ? "on" : "off";
  const auto checked = check_option(key, lower);
  if (!checked) return std::string(value);
  if (option->type == OptionType::kBool || option->type == OptionType::kChoice) return *checked;
  int64_t whole = 0;  // check_number() has seen that only zeros follow a point
  std::from_chars(checked->data(), checked->data() + checked->size(), whole);
  return std::to_string(whole);
}

std::string range_of(const OptionInfo& option) {
  switch (option.type) {
    case OptionType::kBool: return "on or off";
    case OptionType::kAddresses: return "addresses, networks or patterns, separated by commas";
    case OptionType::kChoice: {
      std::string choices = option.choices;
      for (size_t bar; (bar = choices.find('|')) != std::string::npos;) choices.replace(bar, 1, ", ");
      return "one of " + choices;
    }
    case OptionType::kInteger: return number_text(option.low) + " to " + number_text(option.high);
    case OptionType::kPercent: return number_text(option.low) + " to " + number_text(option.high) + " percent";
    case OptionType::kSeconds: return number_text(option.low) + " to " + number_text(option.high) + " seconds";
  }
  return "";
}

}  // namespace voldfs::mgmt
