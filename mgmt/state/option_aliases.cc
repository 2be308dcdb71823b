#include "mgmt/state/option_aliases.h"

#include <algorithm>

#include "brick/base/config/lock_timeout.h"
#include "brick/base/text/user_text.h"
#include "mgmt/state/foreign_options.h"

namespace voldfs::mgmt {

namespace {

using Translation = std::optional<std::string>;

Translation plain_if_valid(const char* option, const std::string& value) {
  return check_option(option, value) ? Translation(plain_option_value(option, value)) : std::nullopt;
}

Translation translate_min_free(const std::string& value, const std::string&) {
  return plain_if_valid(kMinFreeOption.key, value);
}

Translation translate_timeout(const std::string& value, const std::string&) {
  return plain_if_valid(kBrickDownTimeoutOption.key, value);
}

Translation translate_log_level(const std::string& value, const std::string&) {
  if (value == "trace") return "debug";
  if (value == "warning") return "warn";
  if (value == "critical" || value == "none") return "error";
  return plain_if_valid(kBrickLogLevelOption.key, value);
}

std::string describe_log_level(const std::string& level) {
  return level == "debug" ? "DEBUG" : level == "warn" ? "WARNING" : level == "error" ? "ERROR" : "INFO";
}

// client.ssl says whether mounts encrypt.
Translation translate_client_ssl(const std::string& value, const std::string& present) {
  const auto is_on = parse_switch(value);
  if (!is_on) return std::nullopt;
  if (!*is_on) return "off";
  return present == "off" ? "on" : present;
}

// server.ssl says whether bricks refuse clear text.
Translation translate_server_ssl(const std::string& value, const std::string& present) {
  const auto is_on = parse_switch(value);
  if (!is_on) return std::nullopt;
  if (*is_on) return "required";
  return present == "required" ? "on" : present;
}

constexpr const char* kGlusterLogLevels = "one of TRACE, DEBUG, INFO, WARNING, ERROR, CRITICAL, NONE";

constexpr OptionAlias kAliases[] = {
    {"client.ssl", kEncryptionOption.key, "on or off", translate_client_ssl,
     [](const std::string& present) -> std::string { return present == "off" ? "off" : "on"; }},
    {"cluster.min-free-disk", kMinFreeOption.key, "0 to 50 percent (sizes are not supported)", translate_min_free,
     [](const std::string& present) { return present + "%"; }},
    {"diagnostics.brick-log-level", kBrickLogLevelOption.key, kGlusterLogLevels, translate_log_level,
     describe_log_level},
    {"diagnostics.client-log-level", kClientLogLevelOption.key, kGlusterLogLevels, translate_log_level,
     describe_log_level},
    {"network.ping-timeout", kBrickDownTimeoutOption.key, "0 to 86400 seconds", translate_timeout,
     [](const std::string& present) { return present; }},
    {"server.ssl", kEncryptionOption.key, "on or off", translate_server_ssl,
     [](const std::string& present) -> std::string { return present == "required" ? "on" : "off"; }},
};

}  // namespace

std::span<const OptionAlias> option_aliases() { return kAliases; }

const OptionAlias* find_alias(std::string_view key) {
  const auto* found = std::ranges::find_if(kAliases, [&](const OptionAlias& alias) { return alias.key == key; });
  return found == std::end(kAliases) ? nullptr : found;
}

void store_option(OptionValues& options, const std::string& key, const std::string& value) {
  options[key] = value;
  if (const OptionAlias* alias = find_alias(key)) {
    if (const Translation translated = alias->translate(ascii_lower(value), option_value(options, alias->option)))
      options[alias->option] = *translated;
  }
  drop_stale_aliases(options);
}

void erase_option(OptionValues& options, const std::string& key) {
  if (const OptionAlias* alias = find_alias(key)) {
    const std::string default_value = option_value({}, alias->option);
    store_option(options, key, alias->describe(default_value));
    if (options[alias->option] == default_value) options.erase(alias->option);
  }
  options.erase(key);
  drop_stale_aliases(options);
}

void drop_stale_aliases(OptionValues& options) {
  for (const OptionAlias& alias : kAliases) {
    const auto stored = options.find(alias.key);
    if (stored == options.end()) continue;
    const std::string present = option_value(options, alias.option);
    if (alias.translate(ascii_lower(stored->second), present) != present) options.erase(stored);
  }
}

std::optional<std::string> value_in_effect(const OptionValues& options, const std::string& key) {
  if (key == kLockTimeoutOption.key || key == kTcpUserTimeoutKey)
    return std::to_string(lock_timeout_s(options).value_or(kLockTimeoutOption.in({})));
  if (options.contains(key) || find_option(key)) return option_value(options, key);
  if (const CheckedOption* checked = find_checked_option(key)) return checked->default_value;
  const OptionAlias* alias = find_alias(key);
  if (!alias) return std::nullopt;
  return alias->describe(option_value(options, alias->option));
}

}  // namespace voldfs::mgmt
