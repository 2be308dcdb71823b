#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "mgmt/state/options.h"

// GlusterFS's names for options of voldfs. Bricks and mounts read only the option. The alias is stored beside it as it
// was typed, because configuration tools compare `volume info` with what they have set.
//
// The state machine uses these rules, so a change of them needs a new kCommandsFormat.
namespace voldfs::mgmt {

struct OptionAlias {
  const char* key;
  const char* option;
  const char* range;  // for people
  // The option's value after the alias is set to `value`, which is in lower case. Nothing: `value` is invalid.
  std::optional<std::string> (*translate)(const std::string& value, const std::string& present);
  // The value of the alias that describes this value of the option.
  std::string (*describe)(const std::string& present);
};

std::span<const OptionAlias> option_aliases();
const OptionAlias* find_alias(std::string_view key);  // null: there is none

// These two change one key. They keep aliases and their options in step.
void store_option(OptionValues& options, const std::string& key, const std::string& value);
void erase_option(OptionValues& options, const std::string& key);
// Removes the aliases that no longer describe their options.
void drop_stale_aliases(OptionValues& options);

// The stored value, or the default, or what follows from other options. Nothing: the key has none of these.
std::optional<std::string> value_in_effect(const OptionValues& options, const std::string& key);

}  // namespace voldfs::mgmt
