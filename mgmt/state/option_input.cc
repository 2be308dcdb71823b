#include "mgmt/state/option_input.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "brick/base/config/lock_timeout.h"
#include "brick/base/text/user_text.h"
#include "mgmt/state/cluster_state.h"
#include "mgmt/state/foreign_options.h"
#include "mgmt/state/option_aliases.h"

namespace voldfs::mgmt {

namespace {

constexpr std::string_view kGlusterGroups[] = {
    "db-workload", "distributed-virt", "gluster-block", "metadata-cache", "nl-cache", "samba", "virt"};
// Keys without effect that are often given without their prefix.
constexpr const char* kOftenShortened[] = {
    "performance.cache-size",    "performance.io-cache",   "performance.open-behind",
    "performance.quick-read",    "performance.read-ahead", "performance.readdir-ahead",
    "performance.stat-prefetch", "cluster.eager-lock",     "network.remote-dio",
    "server.root-squash",        "features.quota",         "features.inode-quota"};

std::set<std::string> keys_ending_in(const std::string& suffix) {
  std::set<std::string> keys(std::begin(kOftenShortened), std::end(kOftenShortened));
  for (const OptionInfo& option : kVolumeOptions) keys.insert(option.key);
  for (const OptionAlias& alias : option_aliases()) keys.insert(alias.key);
  for (const CheckedOption& checked : checked_options()) keys.insert(checked.key);
  std::erase_if(keys, [&](const std::string& key) { return !key.ends_with(suffix); });
  return keys;
}

Explained<void> check_foreign_value(const ForeignOptions& foreign, const std::string& key, const std::string& value) {
  if (value.empty() || std::ranges::any_of(value, [](unsigned char c) { return c < ' '; }))
    return explain(quote_for_message(value) + " is not a valid value for " + key + ". Expected one line of text.");
  if (key == "group" && std::ranges::find(kGlusterGroups, value) == std::end(kGlusterGroups))
    return explain(fmt::format(
        "There is no option group {}. The groups are: {}. For a custom group, set its options individually.",
        quote_for_message(value), fmt::join(kGlusterGroups, ", ")));
  if (!foreign.true_value || value == foreign.true_value) return {};
  // A digit may be a user id or a size, and not a switch.
  const bool is_switch = value.size() > 1 && parse_switch(value).has_value();
  if (is_switch && parse_switch(value) == parse_switch(foreign.true_value)) return {};
  return explain(fmt::format("voldfs does not support this setting of {}. {}", key, foreign.advice));
}

// What the option takes, if `value` is not of that. Otherwise empty.
std::string missed_range(const CheckedOption& option, const std::string& value) {
  using enum CheckedOption::Type;
  if (option.type == kSwitch) return parse_switch(ascii_lower(value)).has_value() ? "" : "on or off";
  if (option.type == kPercent) return parse_soft_limit(value) ? "" : "0 to 100 percent";
  const bool is_in_range = parse_seconds(value).value_or(UINT32_MAX) <= option.high;
  if (option.type == kCount)
    return is_in_range && value.find_first_not_of("0123456789") == std::string::npos
               ? ""
               : fmt::format("0 to {}", option.high);
  return is_in_range ? ""
                     : fmt::format("0 to {} seconds, optionally written with the unit s, m, h, d or w", option.high);
}

Explained<std::string> resolve_option_value(const std::string& key, const std::string& typed) {
  if (known_option(key) || typed.size() > kOptionValueMax) return check_option(key, plain_option_value(key, typed));
  std::string value(trim_blanks(typed));
  if (const CheckedOption* checked = find_checked_option(key)) {
    if (const std::string range = missed_range(*checked, value); !range.empty())
      return explain(quote_for_message(typed) + " is not a valid value for " + key + ". Expected " + range + ".");
  }
  // The state machine translates the alias, and knows no units.
  if (const auto seconds = parse_seconds(value); seconds && key == kPingTimeoutKey) value = std::to_string(*seconds);
  if (const OptionAlias* alias = find_alias(key); alias && !alias->translate(ascii_lower(value), ""))
    return explain(quote_for_message(typed) + " is not a valid value for " + key + ". Expected " + alias->range + ".");
  if (const ForeignOptions* foreign = find_foreign_option(key)) {
    if (auto kept = check_foreign_value(*foreign, key, ascii_lower(value)); !kept) return explain(kept.error());
  }
  return value;
}

Explained<void> check_agreement(const OptionValues& values) {
  OptionValues stored;
  for (const auto& [key, value] : values) store_option(stored, key, value);
  for (const auto& [key, value] : values) {
    if (!stored.contains(key) || stored.at(key) != value)
      return explain(
          fmt::format("{} {} conflicts with another option in this command. Specify only one of the two.", key, value));
  }
  return {};
}

}  // namespace

Explained<std::string> resolve_option_key(const std::string& typed) {
  if (known_option(typed)) return typed;  // the user's own keys keep their letter case
  std::string key = ascii_lower(typed);
  if (find_option(key) || find_alias(key) || find_checked_option(key) || find_foreign_option(key)) return key;
  const std::set<std::string> candidates = keys_ending_in("." + key);
  if (candidates.empty()) return explain(no_option(typed));
  if (candidates.size() == 1) return *candidates.begin();
  return explain(fmt::format("There is no option {}. Did you mean {}?", key, fmt::join(candidates, " or ")));
}

void keep_twins_in_step(OptionValues& changes, const OptionValues& stored) {
  const std::string own = kLockTimeoutOption.key, twin = kTcpUserTimeoutKey;
  if (changes.contains(own) && stored.contains(twin)) changes.emplace(twin, changes.at(own));
  if (changes.contains(twin) && stored.contains(own))
    changes.emplace(own, *value_in_effect({{twin, changes.at(twin)}}, own));
}

void add_twins(std::vector<std::string>& reset, const OptionValues& stored) {
  const auto is_named = [&](const char* key) { return std::ranges::count(reset, key) != 0; };
  if (!is_named(kLockTimeoutOption.key) && !is_named(kTcpUserTimeoutKey)) return;
  for (const char* key : {kLockTimeoutOption.key, kTcpUserTimeoutKey})
    if (stored.contains(key) && !is_named(key)) reset.emplace_back(key);
}

Explained<OptionSettings> resolve_options(const OptionValues& typed) {
  OptionSettings settings;
  for (const auto& [typed_key, typed_value] : typed) {
    const auto key = resolve_option_key(typed_key);
    if (!key) return explain(key.error());
    const auto value = resolve_option_value(*key, typed_value);
    if (!value) return explain(value.error());
    if (!settings.values.emplace(*key, *value).second) return explain("The option " + *key + " was specified twice.");
    const ForeignOptions* foreign = find_foreign_option(*key);
    if (!foreign) continue;
    std::string& note = settings.notes.emplace_back(*key + " is stored, but has no effect in voldfs.");
    if (!foreign->true_value && *foreign->advice) note.append(" ").append(foreign->advice);
  }
  if (auto agreed = check_agreement(settings.values); !agreed) return explain(agreed.error());
  return settings;
}

}  // namespace voldfs::mgmt
